image: {repository: notes, tag: ""}
web: {count: 2}
