include:
  - infra/compose.yaml
  - path: monitoring/compose.yaml
    project_directory: .
    env_file: monitoring.env
services:
  web:
    image: web
    depends_on: [db]
    networks: [default, backend]
