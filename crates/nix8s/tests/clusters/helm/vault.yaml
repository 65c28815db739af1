{{ $ca := genCA "vault" 36500 }}
{{ $certificate := genSignedCert "vault" nil (list .Values.host) 36500 $ca }}
{{ $password := randAlphaNum 20 }}
apiVersion: v1
kind: Secret
metadata: { name: vault }
stringData:
  password: {{ quote $password }}
  login: {{ htpasswd "me" $password | quote }}
  url: "db://me:{{ $password }}@{{ .Values.host }}"
  certificate: {{ quote $certificate.Cert }}
---
apiVersion: v1
kind: ConfigMap
metadata: { name: vault }
data: { {{ .Values.colour }}: chosen }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: vault }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } }
---
apiVersion: v1
kind: Secret
metadata: { name: once, annotations: { helm.sh/hook: pre-install } }
stringData: { key: {{ randAlphaNum 20 | quote }} }
