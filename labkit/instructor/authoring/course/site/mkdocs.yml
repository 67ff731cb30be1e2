# Zensical reads MkDocs' format. pages.py adds the name, the menu and the directories.
use_directory_urls: false
validation:
  anchors: warn

theme:
  variant: classic
  font: false  # The site loads nothing from other hosts, so it works in a room without internet.
  icon: {logo: material/flask-outline}
  features: [navigation.footer, navigation.tabs, search.highlight, toc.integrate]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: custom, accent: custom}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: custom, accent: custom}
extra_css: [assets/outputs.css, assets/site.css]
extra_javascript: [assets/site.js]
markdown_extensions:
  - admonition
  - attr_list
  - md_in_html
  - pymdownx.highlight: {pygments_lang_class: true}
  - pymdownx.superfences
  - toc: {permalink: true}
