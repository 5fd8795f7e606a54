# The manual as a web site; tools/site builds it. The hook adds the man pages, and takes the navigation from docs/README.md.
site_name: fleet
site_description: A distributed init system
site_dir: build-site/html
use_directory_urls: false # The pages also work without a web server.
theme:
  name: readthedocs
  highlightjs: false # It would be loaded from another site.
extra_css:
  - site.css # The hook copies it from tools/.
markdown_extensions:
  - attr_list # For the anchors of the man pages' headings.
  - sane_lists
hooks:
  - tools/site_hook.py
