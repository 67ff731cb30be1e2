apiVersion: v2
name: poll
version: 0.1.0
