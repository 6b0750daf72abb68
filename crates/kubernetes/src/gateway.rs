//! The objects of the Gateway API, as far as checks depend on them.
//!
//! The API server fills in the defaults of their definitions.
//!
//! - Verified HTTPS is preferred. If neither route nor listener names a host, the Gateway's address
//!   is probed, with any certificate.
//! - A route whose only parents are of the kinds `Service` or `ListenerSet` is reported and not
//!   probed.
//! - An agent that has probed a route goes on when it is no longer accepted, since its clients have
//!   lost it.
//! - If the kinds are missing, the agent asks again every five minutes; if they may not be listed, every minute.

use k8s_openapi::NamespaceResourceScope;
use kube::api::ObjectMeta;
use serde::Deserialize;

pub(super) const GROUP: &str = "gateway.networking.k8s.io";

#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(super) struct Object<S> {
    pub(super) metadata: ObjectMeta,
    pub(super) spec: S,
    #[serde(default)]
    pub(super) status: Status,
}

/// The `spec` of a kind.
pub(super) trait Spec {
    const KIND: &str;
    const PLURAL: &str;
}

impl<S: Spec> k8s_openapi::Resource for Object<S> {
    const API_VERSION: &str = "gateway.networking.k8s.io/v1";
    const GROUP: &str = GROUP;
    const KIND: &str = S::KIND;
    const VERSION: &str = "v1";
    const URL_PATH_SEGMENT: &str = S::PLURAL;
    type Scope = NamespaceResourceScope;
}

impl<S: Spec> k8s_openapi::Metadata for Object<S> {
    type Ty = ObjectMeta;

    fn metadata(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn metadata_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

/// A Gateway has addresses, and a route has parents.
#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(default)]
pub(super) struct Status {
    pub(super) addresses: Vec<Address>,
    pub(super) parents: Vec<ParentStatus>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(super) struct Address {
    pub(super) value: String,
}

#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ParentStatus {
    pub(super) parent_ref: Parent,
    pub(super) controller_name: String,
    pub(super) conditions: Vec<Condition>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(super) struct Condition {
    pub(super) r#type: String,
    pub(super) status: String,
}

pub(super) type Gateway = Object<GatewaySpec>;

#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(super) struct GatewaySpec {
    pub(super) listeners: Vec<Listener>,
}

impl Spec for GatewaySpec {
    const KIND: &str = "Gateway";
    const PLURAL: &str = "gateways";
}

#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Listener {
    pub(super) name: String,
    pub(super) hostname: Option<String>,
    pub(super) port: i32,
    pub(super) protocol: String,
    pub(super) allowed_routes: AllowedRoutes,
}

#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(default)]
pub(super) struct AllowedRoutes {
    pub(super) namespaces: AllowedNamespaces,
    pub(super) kinds: Vec<AllowedKind>,
}

#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
pub(super) struct AllowedNamespaces {
    pub(super) from: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(super) struct AllowedKind {
    pub(super) kind: String,
}

/// A route whose matches have a `method` of this type.
pub(super) type Route<M> = Object<RouteSpec<M>>;

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RouteSpec<M> {
    #[serde(default)]
    pub(super) parent_refs: Vec<Parent>,
    #[serde(default)]
    pub(super) hostnames: Vec<String>,
    #[serde(default = "Vec::new")]
    pub(super) rules: Vec<Rule<M>>,
}

impl Spec for RouteSpec<HttpMethod> {
    const KIND: &str = "HTTPRoute";
    const PLURAL: &str = "httproutes";
}

impl Spec for RouteSpec<GrpcMethod> {
    const KIND: &str = "GRPCRoute";
    const PLURAL: &str = "grpcroutes";
}

#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Parent {
    pub(super) group: Option<String>,
    pub(super) kind: Option<String>,
    pub(super) namespace: Option<String>,
    pub(super) name: String,
    pub(super) section_name: Option<String>,
    pub(super) port: Option<i32>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Rule<M> {
    /// Without any, the rule takes every request.
    #[serde(default = "Vec::new")]
    pub(super) matches: Vec<Match<M>>,
    #[serde(default)]
    pub(super) backend_refs: Vec<Backend>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(super) struct Backend {
    pub(super) name: String,
    pub(super) namespace: Option<String>,
    /// Without one, it is a Service.
    pub(super) kind: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Match<M> {
    pub(super) method: Option<M>,
    pub(super) path: Option<Term>,
    #[serde(default)]
    pub(super) headers: Vec<Term>,
    #[serde(default)]
    pub(super) query_params: Vec<Term>,
}

/// What a path, a header or a parameter has to be.
#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(default)]
pub(super) struct Term {
    r#type: String,
    pub(super) name: String,
    pub(super) value: String,
}

impl Term {
    pub(super) fn is_pattern(&self) -> bool {
        self.r#type == "RegularExpression"
    }
}

#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
pub(super) struct HttpMethod(pub(super) String);

#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(default)]
pub(super) struct GrpcMethod {
    pub(super) r#type: String,
    pub(super) service: Option<String>,
    pub(super) method: Option<String>,
}
