name: Your first hour
description: Tell us how your first hour as a learner went, or that of a learner whom you watched.
body:
  - type: markdown
    attributes:
      value: The course's minutes are estimates, and no learner was timed. A few lines are enough. Leave out other people's names.
  - type: dropdown
    id: experience
    attributes:
      label: Experience before this hour
      options:
        - New to the shell
        - The shell, but no containers
        - Some Docker
        - Docker and Kubernetes
    validations:
      required: true
  - type: input
    id: installation
    attributes:
      label: From the first command to the first cell
      description: On which machine, and how many minutes did it take?
  - type: input
    id: progress
    attributes:
      label: Where you were after an hour
      placeholder: The workshop, chapter 01, part 2
    validations:
      required: true
  - type: textarea
    id: stuck
    attributes:
      label: Where you were stuck or confused
      description: Name the part, and quote the sentence, question or message. What got you going again?
  - type: textarea
    id: learned
    attributes:
      label: What you can explain now
      description: In your own words. Which experiment or view showed it to you?
