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
not_in_nav: |
  /exercises/*
  /docs/samples/*
  /labkit/*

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
  - Students:
      - docs/students.md
      - docs/practice.md
      - notebooks/project.md
      - notebooks/landscape.md
      - notebooks/leaving-the-lab.md
      - notebooks/glossary.md
      - docs/tutorial.md
  - Course: []
  - Instructors:
      - docs/teaching.md
      - docs/courses.md
      - docs/reviewing.md
      - docs/gradebook.md
      - docs/grading.md
      - docs/other-graders.md
      - docs/exams.md
      - docs/assistants.md
      - docs/writing-exercises.md
      - docs/incidents.md
      - docs/chapters.md
      - docs/accessibility.md
  - Administrators:
      - docs/installing.md
      - docs/upgrading.md
      - docs/machines.md
      - docs/jupyterhub.md
      - docs/container-image.md
      - docs/own-kernel.md
      - docs/images.md
      - docs/configuration.md
      - docs/security.md
      - docs/troubleshooting.md
  - Reference:
      - docs/magics.md
      - docs/views.md
      - docs/lesson-labs.md
      - docs/networking.md
      - docs/swarm.md
      - docs/kubernetes.md
      - docs/upstream-kubernetes.md
      - docs/fault-injection.md
      - docs/other-clients.md
      - docs/other-engines.md
      - docs/python-api.md
      - docs/differences.md
      - docs/figures.md
  - Contributors:
      - CONTRIBUTING.md
      - docs/architecture.md
      - docs/testing.md
      - SECURITY.md
