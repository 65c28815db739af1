#!/bin/bash
# Prepares the servers of a site on the operator's computer, in ~/site: servers.sh MIRROR-PASSWORD PROXY-PASSWORD
set -euo pipefail
mkdir -p ~/site && cd ~/site
# Hosts cannot resolve these names, and cannot reach the operator's loopback address.
echo '127.0.0.1 github.com mirror.example' >>/etc/hosts

key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
openssl req -x509 "${key[@]}" -keyout ca.key -out ca.crt -subj /CN=site
openssl req "${key[@]}" -keyout server.key -out server.csr -subj /CN=server -addext subjectAltName=IP:10.80.0.2,DNS:github.com,DNS:mirror.example
sign=(openssl x509 -req -in server.csr -CA ca.crt -CAkey ca.key -copy_extensions copy)
"${sign[@]}" -out server.crt
"${sign[@]}" -out expired.crt -not_before 20200101000000Z -not_after 20210101000000Z

# write_registry NAME ADDRESS STORAGE [CERTIFICATE]
write_registry() {
  jq -n --arg address "$2" --arg storage "$PWD/$3" --arg certificate "${4-}" --arg site "$PWD" '
    {version: "0.1", storage: {filesystem: {rootdirectory: $storage}}, http: {addr: $address}}
    * if $certificate == "" then {} else {
      http: {tls: {certificate: "\($site)/\($certificate)", key: "\($site)/server.key"}},
      auth: {htpasswd: {realm: "site", path: "\($site)/users"}}} end' >"$1.yaml"
}
htpasswd -cbB users ci "$1"
write_registry internet 127.0.0.1:5001 internet
write_registry mirror :5000 mirror server.crt
write_registry expired :5000 mirror expired.crt
printf 'Port 3128\nBasicAuth ci %s\nLogFile "%s/proxy.log"\n' "$2" "$PWD" >proxy.conf

# The registry `internet` takes the place of the public registries.
for registry in docker.io ghcr.io registry.k8s.io; do
  printf '[[registry]]\nprefix = "%s"\nlocation = "127.0.0.1:5001/%s"\ninsecure = true\n' $registry $registry
done >/etc/containers/registries.conf

# The files of the web server: k3s's lists of images, a chart repository, and the documents of an OpenID provider.
mkdir -p web/.well-known web/charts
for release in /opt/kubernetes/[0-9]*; do
  directory=web/k3s-io/k3s/releases/download/v${release##*/}+k3s1
  mkdir -p "$directory"
  printf 'docker.io/rancher/%s\n' mirrored-pause:3.6 mirrored-coredns-coredns:1.14.1 >"$directory/k3s-images.txt"
done
helm package /opt/kubernetes/programs/addons/charts/kube-flannel --version 1.0.0 --destination web/charts
helm repo index web/charts
cat ca.crt >>/etc/ssl/certs/ca-certificates.crt

encode() { basenc --base64url --wrap=0 | tr -d =; }
issuer=https://10.80.0.2
openssl genrsa -out issuer.key 2048
modulus=$(openssl rsa -in issuer.key -noout -modulus | cut -d= -f2 | basenc --base16 --decode | encode)
jq -n --arg n "$modulus" '{keys: [{kty: "RSA", alg: "RS256", use: "sig", kid: "1", e: "AQAB", n: $n}]}' >web/keys
jq -n --arg issuer $issuer '{issuer: $issuer, jwks_uri: "\($issuer)/keys", id_token_signing_alg_values_supported: ["RS256"]}' \
  >web/.well-known/openid-configuration
claims=$(jq -nc --arg iss $issuer '{iss: $iss, aud: "kube", sub: "1", email: "ann@example.com", groups: ["dev"], exp: (now + 86400 | floor)}')
signed=$(printf '{"alg":"RS256","kid":"1"}' | encode).$(printf %s "$claims" | encode)
echo "$signed.$(printf %s "$signed" | openssl dgst -sha256 -sign issuer.key | encode)" >token
