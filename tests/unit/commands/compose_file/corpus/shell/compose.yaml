# Text in every YAML dress, as commands are written in the wild.
services:
  folded:
    image: busybox
    command: >-
      sh -c '
      while true; do
      date;
      sleep 1;
      done'
  literal:
    image: busybox
    entrypoint: ["/bin/sh", "-c"]
    command:
      - |
        set -e
        for i in 1 2 3; do
          echo "$$i"
        done
  quoted:
    image: busybox
    command: "echo \"two words\" 'three more words' \\$$HOME"
  cleared:
    image: busybox
    entrypoint: []
    command: ""
  inherited:
    image: busybox
    command:
