# The manual as a site. scripts/manual builds it; its pages and its menu come from the hook.
site_name: Holdfast
site_dir: .build/manual
# So that the pages can also be opened as files.
use_directory_urls: false
strict: true
hooks: [scripts/manual_pages.py]
theme:
  name: material
  # The theme would load its fonts from the internet.
  font: false
  features: [navigation.tabs, search.highlight]
extra: {generator: false}
extra_css: [docs/site.css]
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - sane_lists
  - toc:
      permalink: true
      # The anchors of GitHub, which the links use.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
