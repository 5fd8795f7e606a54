\set password `cat "$CREDENTIALS_DIRECTORY/db-password"`
ALTER ROLE shop PASSWORD :'password';
