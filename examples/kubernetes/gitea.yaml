# Gitea on Holdfast's database, for each cluster with a database. Its repositories are files, which Holdfast does not replicate.
# It needs an image with gitea and git, and a Secret "database" whose "password" is "app" of secrets/postgres.json.
apiVersion: v1
kind: Service
metadata: { name: gitea }
spec:
  clusterIP: None # headless: DNS returns each ready pod
  selector: { app: gitea }
  ports: [{ name: http, port: 3000 }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: gitea }
spec:
  replicas: 1
  selector: { matchLabels: { app: gitea } }
  template:
    metadata: { labels: { app: gitea } }
    spec:
      securityContext: { runAsNonRoot: true, runAsUser: 65534, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: gitea
          image: localhost/gitea:1
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          command: [sh, -c, 'mkdir -p /tmp/custom/conf && echo "$SETTINGS" > /tmp/custom/conf/app.ini && exec gitea web']
          env:
            - { name: HOME, value: /tmp }
            - { name: USER, value: nobody }
            - { name: GITEA_WORK_DIR, value: /tmp }
            - { name: PASSWORD, valueFrom: { secretKeyRef: { name: database, key: password } } }
            - name: SETTINGS
              value: |
                [database]
                DB_TYPE = postgres
                HOST = holdfast:7432
                NAME = shop
                USER = app
                PASSWD = $(PASSWORD)
                [server]
                DISABLE_SSH = true
                [security]
                INSTALL_LOCK = true
                [session]
                PROVIDER = db
                [indexer]
                ISSUE_INDEXER_TYPE = db
                [oauth2]
                ENABLED = false
                [cron.update_checker]
                ENABLED = false
                [log]
                LEVEL = warn
          readinessProbe: { httpGet: { path: /api/v1/version, port: 3000 }, periodSeconds: 2, timeoutSeconds: 5 }
          # Until cluster DNS and the edges have dropped the pod. Add the time for which your cluster caches DNS.
          lifecycle: { preStop: { exec: { command: [sleep, "10"] } } }
