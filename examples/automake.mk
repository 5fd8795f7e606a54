# Installed with the documentation.
shopdir = $(docdir)/examples/shop
dist_shop_DATA = \
	examples/shop/README.md \
	examples/shop/backup.service examples/shop/backup.timer \
	examples/shop/db.env examples/shop/db.service examples/shop/pg_hba.conf \
	examples/shop/db-password.service examples/shop/password.sql \
	examples/shop/migrate.service examples/shop/schema.sql \
	examples/shop/web@.service examples/shop/web.env
shopstagingdir = $(shopdir)/staging/web@.service.d
dist_shopstaging_DATA = examples/shop/staging/web@.service.d/publish.conf
shopprogramsdir = $(shopdir)/bin
dist_shopprograms_SCRIPTS = examples/shop/bin/backup examples/shop/bin/db examples/shop/bin/web

publishdir = $(docdir)/examples/publish
dist_publish_DATA = \
	examples/publish/README.md examples/publish/publish.env examples/publish/haproxy.cfg examples/publish/causes.map \
	examples/publish/publish-config.service examples/publish/publish-proxy.service \
	examples/publish/publish-issue.service examples/publish/publish-issue.timer
publishprogramsdir = $(publishdir)/bin
dist_publishprograms_DATA = \
	examples/publish/bin/attempts.sh examples/publish/bin/common.sh examples/publish/bin/lego.sh examples/publish/bin/rules.sh \
	examples/publish/bin/tcp.sh examples/publish/bin/closed.sh \
	examples/publish/bin/failures.awk
dist_publishprograms_SCRIPTS = examples/publish/bin/configure examples/publish/bin/issue examples/publish/bin/watch
publishsnippetsdir = $(publishdir)/conf.d
dist_publishsnippets_DATA = examples/publish/conf.d/frontend.cfg examples/publish/conf.d/global.cfg

guestbookdir = $(docdir)/examples/guestbook
dist_guestbook_DATA = \
	examples/guestbook/README.md examples/guestbook/guestbook@.container \
	examples/guestbook/entries.container examples/guestbook/entries.volume
guestbookwebdir = $(guestbookdir)/web/cgi-bin
dist_guestbookweb_SCRIPTS = examples/guestbook/web/cgi-bin/index.cgi
guestbookstoredir = $(guestbookdir)/store/cgi-bin
dist_guestbookstore_SCRIPTS = examples/guestbook/store/cgi-bin/index.cgi

backupdir = $(docdir)/examples/backup
dist_backup_DATA = \
	examples/backup/README.md examples/backup/backup.env \
	examples/backup/db-backup.service examples/backup/db-backup.timer
dist_backup_SCRIPTS = examples/backup/restore examples/backup/snapshot

# The files of docs/guide/automation.md. They keep their directories.
automationdir = $(docdir)
nobase_dist_automation_DATA = \
	examples/ansible/hosts.ini examples/ansible/site.yml \
	examples/ansible/roles/fleet/defaults/main.yml \
	examples/ansible/roles/fleet/tasks/cluster.yml examples/ansible/roles/fleet/tasks/main.yml \
	examples/ansible/roles/fleet/tasks/leader.yml examples/ansible/roles/fleet/tasks/update.yml \
	examples/ansible/roles/fleet/templates/ansible.conf.j2 \
	examples/cloud-init/user-data.yaml \
	examples/git/fleet-git@.service examples/git/fleet-git@.timer
nobase_dist_automation_SCRIPTS = \
	examples/ansible/inventory.py examples/ansible/roles/fleet/files/apply-configuration \
	examples/ansible/roles/fleet/files/host.sh examples/git/fleet-git-apply
