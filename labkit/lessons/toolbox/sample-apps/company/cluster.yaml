apiVersion: v1
kind: Namespace
metadata:
  name: storefront
  labels:
    team: web
---
apiVersion: v1
kind: Namespace
metadata:
  name: payments
  labels:
    team: finance
---
apiVersion: v1
kind: Namespace
metadata:
  name: warehouse
  labels:
    team: logistics
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: checkout
  namespace: storefront
spec:
  selector:
    matchLabels:
      app: checkout
  template:
    metadata:
      labels:
        app: checkout
    spec:
      # A failed lookup should reach the log within seconds.
      dnsConfig:
        options:
          - name: timeout
            value: "1"
          - name: attempts
            value: "1"
      containers:
        - name: checkout
          image: shop:1
          command: [python, /code/poll.py]
          env:
            - name: URL
              value: "http://billing.payments"
          volumeMounts:
            - name: code
              mountPath: /code
      volumes:
        - name: code
          configMap:
            name: code
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: billing
  namespace: payments
spec:
  selector:
    matchLabels:
      app: billing
  template:
    metadata:
      labels:
        app: billing
    spec:
      containers:
        - name: billing
          image: shop:1
          ports:
            - name: http
              containerPort: 8080
          env:
            - name: MESSAGE
              value: payment accepted
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            periodSeconds: 1  # short for the lab; the default is 10
---
apiVersion: v1
kind: Service
metadata:
  name: billing
  namespace: payments
spec:
  selector:
    app: billing
  ports:
    - port: 80
      targetPort: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ledger
  namespace: payments
spec:
  selector:
    matchLabels:
      app: ledger
  template:
    metadata:
      labels:
        app: ledger
    spec:
      containers:
        - name: ledger
          image: shop:1
          ports:
            - name: http
              containerPort: 8080
          env:
            - name: MESSAGE
              value: all accounts
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            periodSeconds: 1  # short for the lab; the default is 10
---
apiVersion: v1
kind: Service
metadata:
  name: ledger
  namespace: payments
spec:
  selector:
    app: ledger
  ports:
    - port: 80
      targetPort: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dispatch
  namespace: warehouse
spec:
  selector:
    matchLabels:
      app: dispatch
  template:
    metadata:
      labels:
        app: dispatch
    spec:
      containers:
        - name: dispatch
          image: shop:1
          ports:
            - name: http
              containerPort: 8080
          env:
            - name: DATA_DIR
              value: /srv/dispatch
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            periodSeconds: 1  # short for the lab; the default is 10
          volumeMounts:
            - name: data
              mountPath: /srv/dispatch
      initContainers:
        - name: import
          image: shop:1
          command: [sh, -c, 'echo "tea, imported by $(hostname)" > /import/orders.txt']
          volumeMounts:
            - name: data
              mountPath: /import
      volumes:
        - name: data
          emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  name: dispatch
  namespace: warehouse
spec:
  selector:
    app: dispatch
  ports:
    - port: 80
      targetPort: http
