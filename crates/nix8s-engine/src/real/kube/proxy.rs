//! A proxy to the API server, which turns another program's patches of shared objects into conditional writes.
//!
//! The proxy listens on the loopback interface, and has the administrator's rights. Both sides therefore prove with TLS that they
//! have a key which is generated for this one proxy.

use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use http::Request;
use http::Response;
use http::StatusCode;
use http::header;
use http::request::Parts;
use http_body_util::BodyExt;
use hyper::body::Bytes;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use kube::Client;
use kube::client::Body;
use nix8s_core::objects::ObjectId;
use rustls::RootCertStore;
use rustls::ServerConfig;
use rustls::crypto::ring::default_provider;
use rustls::pki_types::PrivateKeyDer;
use rustls::server::WebPkiClientVerifier;
use serde_json::Value;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tower::BoxError;

use super::failure::format_error_chain;
use crate::port::objects::Proxy;
use crate::port::objects::SharedObject;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);

/// How often a write is repeated after a conflict. Giving up fails a whole upgrade, and controllers write in bursts.
const CONFLICTS_MAX: usize = 50;

const APPLY_PATCH: &str = "application/apply-patch+yaml";

/// Helm uses this type only to migrate `managedFields`, and includes the `resourceVersion` itself.
const JSON_PATCH: &str = "application/json-patch+json";

/// Starts a proxy that sends its requests with this client.
pub async fn open_proxy(client: Client, shared: Vec<SharedObject>) -> Result<Proxy, BoxError> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let identity = rcgen::generate_simple_self_signed([Ipv4Addr::LOCALHOST.to_string()])?;
    let (provider, mut roots) = (Arc::new(default_provider()), RootCertStore::empty());
    roots.add(identity.cert.der().clone())?;
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone()).build()?;
    let key = PrivateKeyDer::Pkcs8(identity.signing_key.serialize_der().into());
    let tls = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(verifier)
        .with_single_cert(vec![identity.cert.der().clone()], key)?;

    let encode = |label: &str, der: &[u8]| STANDARD.encode(pem::encode(&pem::Pem::new(label, der)));
    let certificate = encode("CERTIFICATE", identity.cert.der());
    let key = encode("PRIVATE KEY", identity.signing_key.serialized_der());
    let server = format!("https://{}", listener.local_addr()?);
    let kubeconfig = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "proxy",
        "contexts": [{ "name": "proxy", "context": { "cluster": "proxy", "user": "proxy" } }],
        "clusters": [{ "name": "proxy", "cluster": { "server": server, "certificate-authority-data": certificate } }],
        "users": [{ "name": "proxy", "user": { "client-certificate-data": certificate, "client-key-data": key } }],
    });

    let relay = Arc::new(Relay { tls: Arc::new(tls).into(), client, shared });
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        let mut connections = JoinSet::new();
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(connections.spawn(relay.clone().serve_connection(stream))),
                // The process may be out of file descriptors for a moment.
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
            while connections.try_join_next().is_some() {}
        }
    });
    Ok(Proxy { kubeconfig: kubeconfig.to_string().into(), tasks })
}

struct Relay {
    tls: TlsAcceptor,
    client: Client,
    shared: Vec<SharedObject>,
}

impl Relay {
    async fn serve_connection(self: Arc<Self>, stream: TcpStream) -> Result<(), BoxError> {
        stream.set_nodelay(true)?;
        let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, self.tls.accept(stream)).await??;
        let service = service_fn(|request: Request<Incoming>| async {
            let method = request.method().clone();
            Ok::<_, Infallible>(
                self.answer(request).await.unwrap_or_else(|why| report_bad_gateway(&method, &*why)),
            )
        });
        Ok(http1::Builder::new().serve_connection(TokioIo::new(stream), service).await?)
    }

    async fn answer(&self, request: Request<Incoming>) -> Result<Response<Body>, BoxError> {
        let (mut head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        for name in [header::HOST, header::CONTENT_LENGTH, header::TRANSFER_ENCODING] {
            head.headers.remove(name);
        }
        if head.method != Method::PATCH || has_content_type(&head, JSON_PATCH) {
            return self.forward(&head, body).await;
        }
        let mut conflicts = 0;
        loop {
            let response = self.patch_conditionally(&head, body.clone()).await?;
            conflicts += 1;
            if response.status() != StatusCode::CONFLICT || conflicts > CONFLICTS_MAX {
                return Ok(response);
            }
        }
    }

    async fn forward(&self, head: &Parts, body: impl Into<Body>) -> Result<Response<Body>, BoxError> {
        Ok(self.client.send(Request::from_parts(head.clone(), body.into())).await?)
    }

    /// Fits a patch of a shared object to the live object. The API server refuses the result if the object has changed again.
    async fn patch_conditionally(&self, head: &Parts, patch: Bytes) -> Result<Response<Body>, BoxError> {
        let found = self.client.send(Request::get(head.uri.path()).body(Body::empty())?).await;
        let found = found.unwrap_or_else(|why| report_bad_gateway(&Method::GET, &why));
        let live = match found.status() {
            StatusCode::OK => read_json(found).await?,
            StatusCode::NOT_FOUND => return self.forward(head, patch).await,
            _ => return Ok(found),
        };
        let id = ObjectId::from_object(&live).map_err(|why| why.to_string())?;
        let Some(shared) = self.shared.iter().find(|shared| shared.id.is_same(&id)) else {
            return self.forward(head, patch).await;
        };
        let mut head = head.clone();
        let stale = if has_content_type(&head, APPLY_PATCH) {
            serde_json::from_slice(&patch)?
        } else {
            // Only the API server knows how to merge Helm 3's patch into an object.
            let preview = self.forward(&build_dry_run(&head)?, patch.clone()).await?;
            if !preview.status().is_success() {
                return Ok(preview);
            }
            head.method = Method::PUT;
            head.headers.insert(header::CONTENT_TYPE, "application/json".parse()?);
            let mut preview = read_json(preview).await?;
            if id.kind.is_kind("", "Service") {
                let patch: Value = serde_json::from_slice(&patch)?;
                drop_dummy_allocations(&mut preview["spec"], &json!([live["spec"], patch["spec"]]));
            }
            preview
        };
        let mut object = (shared.fit)(stale, &live);
        let metadata = object.get_mut("metadata").and_then(Value::as_object_mut);
        let metadata = metadata.ok_or("the patch has no metadata")?;
        // In the dry run, the controllers have lost their fields.
        metadata.remove("managedFields");
        metadata.insert("resourceVersion".to_owned(), live["metadata"]["resourceVersion"].clone());
        self.forward(&head, object.to_string().into_bytes()).await
    }
}

fn has_content_type(head: &Parts, wanted: &str) -> bool {
    head.headers.get(header::CONTENT_TYPE).is_some_and(|own| own == wanted)
}

/// Turns a request into a dry run, whose answer is uncompressed JSON.
fn build_dry_run(head: &Parts) -> Result<Parts, BoxError> {
    let mut head = head.clone();
    head.uri = format!("{}?dryRun=All&{}", head.uri.path(), head.uri.query().unwrap_or_default()).parse()?;
    head.headers.remove(header::ACCEPT);
    head.headers.remove(header::ACCEPT_ENCODING);
    Ok(head)
}

/// A dry run gives a Service dummy node ports and addresses, which the API server would refuse in a real write.
fn drop_dummy_allocations(spec: &mut Value, requested: &Value) {
    let drop_dummy = |parent: &mut Value, key: &str| {
        if let Some(fields) = parent.as_object_mut() {
            fields.retain(|name, value| name != key || contains_value(requested, value));
        }
    };
    drop_dummy(spec, "healthCheckNodePort");
    drop_dummy(spec, "clusterIP");
    if let Some(Value::Array(ports)) = spec.get_mut("ports") {
        ports.iter_mut().for_each(|port| drop_dummy(port, "nodePort"));
    }
    if let Some(Value::Array(addresses)) = spec.get_mut("clusterIPs") {
        addresses.retain(|address| contains_value(requested, address));
    }
}

fn contains_value(tree: &Value, leaf: &Value) -> bool {
    match tree {
        Value::Array(items) => items.iter().any(|item| contains_value(item, leaf)),
        Value::Object(fields) => fields.values().any(|field| contains_value(field, leaf)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => tree == leaf,
    }
}

async fn read_json(response: Response<Body>) -> Result<Value, BoxError> {
    Ok(serde_json::from_slice(&response.into_body().collect_bytes().await?)?)
}

/// Builds a `Status`, whose message the program includes in its own error.
fn report_bad_gateway(method: &Method, why: &dyn std::error::Error) -> Response<Body> {
    let message = format!("passing the request on to the API server: {}", format_error_chain(why));
    let status =
        json!({ "apiVersion": "v1", "kind": "Status", "status": "Failure", "code": 502, "message": message });
    let mut response =
        Response::builder().status(StatusCode::BAD_GATEWAY).header(header::CONTENT_TYPE, "application/json");
    // client-go repeats a read after a broken connection, but after a 502 only with this header.
    if method == Method::GET {
        response = response.header(header::RETRY_AFTER, 1);
    }
    response.body(status.to_string().into_bytes().into()).expect("the head is constant")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::real::kube::client::from_kubeconfig;

    /// Opens a proxy to a server that answers every request with its path.
    async fn open_echo() -> (Proxy, Value) {
        let echo = tower::service_fn(async |request: Request<Body>| {
            Ok::<_, Infallible>(Response::new(Body::from(request.uri().to_string().into_bytes())))
        });
        let proxy = open_proxy(Client::new(echo, "default"), Vec::new()).await.unwrap();
        let kubeconfig = serde_json::from_str(proxy.kubeconfig.expose()).unwrap();
        (proxy, kubeconfig)
    }

    async fn ask(kubeconfig: &Value) -> Option<String> {
        let client = from_kubeconfig(kubeconfig.to_string().as_bytes(), None).await.unwrap();
        client.request_text(Request::get("/version?a=b").body(Vec::new()).unwrap()).await.ok()
    }

    #[tokio::test]
    async fn a_failed_request_may_be_repeated_only_if_it_has_written_nothing() {
        let broken = tower::service_fn(async |_| Err::<Response<Body>, _>(std::io::Error::other("reset")));
        let proxy = open_proxy(Client::new(broken, "default"), Vec::new()).await.unwrap();
        let client = from_kubeconfig(proxy.kubeconfig.expose().as_bytes(), None).await.unwrap();
        // The patch fails while the proxy reads the live object.
        for (method, is_repeated) in [("GET", true), ("PATCH", true), ("POST", false)] {
            let request = Request::builder().method(method).uri("/api").body(Body::empty()).unwrap();
            let response = client.send(request).await.unwrap();
            assert_eq!(response.status(), StatusCode::BAD_GATEWAY);
            assert_eq!(response.headers().contains_key(header::RETRY_AFTER), is_repeated, "{method}");
        }
    }

    #[tokio::test]
    async fn only_the_kubeconfig_of_a_running_proxy_reaches_the_api_server() {
        let ((proxy, own), (_, other)) = (open_echo().await, open_echo().await);
        for user in [other["users"][0]["user"].clone(), json!({ "token": "any" })] {
            let mut stranger = own.clone();
            stranger["users"][0]["user"] = user;
            assert_eq!(ask(&stranger).await, None);
        }
        assert_eq!(ask(&own).await.as_deref(), Some("/version?a=b"));
        drop(proxy);
        assert_eq!(ask(&own).await, None);
    }
}
