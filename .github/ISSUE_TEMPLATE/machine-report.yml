name: labkit on your machine
description: Something failed, or everything worked on a machine that we have not tried.
body:
  - type: markdown
    attributes:
      value: >-
        Run `labkit doctor --course`. It takes about ten minutes, and writes `labkit-report-DATE-TIME.txt`.
        Names, addresses and credentials are masked in it, but read it first, because issues are public.
        For a vulnerability, follow SECURITY.md instead.
  - type: input
    id: machine
    attributes:
      label: Machine
      description: The operating system, and anything between it and labkit, such as WSL2, Docker Desktop or JupyterHub.
      placeholder: Ubuntu 24.04 in WSL2, without root, behind a proxy
    validations:
      required: true
  - type: textarea
    id: what-happened
    attributes:
      label: What happened
      description: The chapter and part or the command, what you expected, and what you saw. "Everything worked" is a useful report too.
    validations:
      required: true
  - type: textarea
    id: report
    attributes:
      label: The report of labkit doctor --course
      description: Drag the file here. If labkit did not get that far, paste the last lines that it printed.
    validations:
      required: true
