image: poll:1
replicas: 2
greeting: Good morning
