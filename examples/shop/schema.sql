-- Each statement can be repeated, and leaves the schema usable for the release that still runs.
CREATE TABLE IF NOT EXISTS orders (id serial PRIMARY KEY, placed timestamptz NOT NULL DEFAULT now());
