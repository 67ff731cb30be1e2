image: {repository: guestbook, tag: ""}
replicaCount: 2
