apiVersion: v1
kind: Namespace
metadata:
  name: terminal
  labels:
    team: passengers
---
apiVersion: v1
kind: Namespace
metadata:
  name: tower
  labels:
    team: operations
---
apiVersion: v1
kind: Namespace
metadata:
  name: sandbox
  labels:
    team: developers
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: board
  namespace: terminal
spec:
  selector:
    matchLabels:
      app: board
  template:
    metadata:
      labels:
        app: board
    spec:
      containers:
        - name: board
          image: shop:1
          ports:
            - name: http
              containerPort: 8080
          env:
            - name: MESSAGE
              value: departures
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            periodSeconds: 1  # short for the lab; the default is 10
          envFrom:
            - configMapRef:
                name: upstreams
---
apiVersion: v1
kind: Service
metadata:
  name: board
  namespace: terminal
spec:
  selector:
    app: board
  ports:
    - port: 80
      targetPort: http
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: upstreams
  namespace: terminal
data:
  FLIGHTS_URL: http://flights.sandbox
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kiosk
  namespace: terminal
spec:
  selector:
    matchLabels:
      app: kiosk
  template:
    metadata:
      labels:
        app: kiosk
    spec:
      containers:
        - name: kiosk
          image: shop:1
          ports:
            - name: http
              containerPort: 8080
          env:
            - name: MESSAGE
              value: kiosk
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            periodSeconds: 1  # short for the lab; the default is 10
---
apiVersion: v1
kind: Service
metadata:
  name: kiosk
  namespace: terminal
spec:
  selector:
    app: kiosk
  ports:
    - port: 80
      targetPort: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: flights
  namespace: tower
spec:
  selector:
    matchLabels:
      app: flights
  template:
    metadata:
      labels:
        app: flights
    spec:
      containers:
        - name: flights
          image: shop:1
          ports:
            - name: http
              containerPort: 7000
          env:
            - name: MESSAGE
              value: live flights
            - name: PORT
              value: "7000"
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            periodSeconds: 1  # short for the lab; the default is 10
---
apiVersion: v1
kind: Service
metadata:
  name: flights
  namespace: tower
spec:
  selector:
    app: flights
  ports:
    - port: 80
      targetPort: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: flights
  namespace: sandbox
spec:
  selector:
    matchLabels:
      app: flights
  template:
    metadata:
      labels:
        app: flights
    spec:
      containers:
        - name: flights
          image: shop:1
          ports:
            - name: http
              containerPort: 8080
          env:
            - name: MESSAGE
              value: test data
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            periodSeconds: 1  # short for the lab; the default is 10
---
apiVersion: v1
kind: Service
metadata:
  name: flights
  namespace: sandbox
spec:
  selector:
    app: flights
  ports:
    - port: 80
      targetPort: http
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: baseline
  namespace: terminal
  annotations:
    kubernetes.io/description: Only DNS is allowed by default.
spec:
  podSelector: {}
  policyTypes: [Egress]
  egress:
    - to:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: kube-system
      ports:
        - protocol: UDP
          port: 53
        - protocol: TCP
          port: 53
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: baseline
  namespace: tower
  annotations:
    kubernetes.io/description: Nothing is allowed by default.
spec:
  podSelector: {}
  policyTypes: [Ingress]
