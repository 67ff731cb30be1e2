# build.py collects the pages in build/site-source, and adds the chapters to `nav`.
site_name: labkit
site_description: A Jupyter teaching lab with real containers
docs_dir: ../../build/site-source
site_dir: ../../build/site
use_directory_urls: false
strict: true
validation:
  omitted_files: warn
  anchors: warn
not_in_nav: /exercises/*

theme:
  name: material
  font: false  # The site loads nothing from other hosts, so it works in a room without internet.
  features: [content.code.copy, navigation.footer, navigation.tabs, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: teal}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: teal}
extra_css: [docs/site/course.css]
extra_javascript: [docs/site/views.js]
markdown_extensions:
  - admonition
  - md_in_html
  - pymdownx.highlight
  - pymdownx.superfences
  - toc: {permalink: true}

nav:
  - Home: README.md
  - Learn:
      - docs/tutorial.md
      - docs/students.md
      - docs/ownership.md
      - docs/lesson-labs.md
      - docs/editing.md
      - docs/project.md
      - docs/practice.md
      - docs/troubleshooting.md
      - docs/repair.md
      - notebooks/project.md
      - notebooks/glossary.md
  - Course: []
  - Teach:
      - docs/teaching.md
      - docs/reviewing.md
      - docs/exams.md
      - docs/writing-exercises.md
      - docs/grading.md
      - docs/jupyterhub.md
      - docs/courses.md
      - docs/chapters.md
  - Guides:
      - docs/installing.md
      - docs/macos.md
      - docs/windows.md
      - docs/container-image.md
      - docs/upgrading.md
      - docs/machines.md
      - docs/own-kernel.md
      - docs/views.md
      - docs/images.md
      - docs/networking.md
      - docs/swarm.md
      - docs/kubernetes.md
      - docs/upstream-kubernetes.md
      - docs/fault-injection.md
      - docs/other-clients.md
      - docs/other-engines.md
  - Reference:
      - docs/magics.md
      - docs/python-api.md
      - docs/configuration.md
      - docs/differences.md
      - docs/limits.md
      - docs/security.md
      - docs/figures.md
  - Project:
      - CONTRIBUTING.md
      - docs/architecture.md
      - docs/testing.md
      - docs/maintaining.md
      - SECURITY.md
