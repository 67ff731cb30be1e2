apiVersion: batch/v1
kind: Job
metadata: {name: migrate}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: migrate
          image: memos:1
          command: [python, -S, /memos.py, migrate]
          env: [{name: WEAKNESS, value: none}]
