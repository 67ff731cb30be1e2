services:
  server:
    image: gitea/gitea:1.21
    environment:
      - USER_UID=1000
      - USER_GID=1000
      - GITEA__database__DB_TYPE=postgres
      - GITEA__database__HOST=db:5432
    restart: unless-stopped
    volumes:
      - ./gitea:/data
      - /etc/timezone:/etc/timezone:ro
      - /etc/localtime:/etc/localtime:ro
    ports: ["3000:3000", "222:22"]
    depends_on: [db]
    post_start:
      - command: ["chown", "-R", "git", "/data"]
        user: root
    pre_stop: [{command: sync}]
  db:
    image: postgres:14
    restart: unless-stopped
    environment: [POSTGRES_USER=gitea, POSTGRES_PASSWORD=gitea, POSTGRES_DB=gitea]
    volumes: ["./postgres:/var/lib/postgresql/data"]
