//! The parts of a `KafkaCluster` that say who may connect: listeners, authorization, certificates.

#![expect(
    unreachable_pub,
    reason = "the derived schema repeats the structure in a function"
)]

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    listener_options::{
        ClientAuthority, CrlSource, GatewayReference, IssuerReference, NAME, Oauth,
    },
    pod::Open,
    scalar::Scalar,
    services::{BootstrapOverride, BrokerOverride, ServiceOptions},
};

/// A port of the brokers for clients.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = (
        "!(self.name in ['admin', 'controller', 'metrics', 'replication'])",
        "name must not be admin, controller, metrics or replication: the operator uses these names"
    ),
    validation = (
        "self.port != 9091",
        "port must not be 9091: the brokers and the operator use this port"
    ),
    validation = (
        "self.tls || self.authentication != 'tls' && !has(self.certificateSecret)",
        "tls must be true if authentication is tls or certificateSecret is set"
    ),
    validation = (
        "self.type in ['nodePort', 'loadBalancer'] || !has(self.externalTrafficPolicy)",
        "externalTrafficPolicy needs the type nodePort or loadBalancer"
    ),
    validation = (
        "self.type == 'loadBalancer' || \
         !has(self.loadBalancerClass) && !has(self.allocateLoadBalancerNodePorts)",
        "loadBalancerClass and allocateLoadBalancerNodePorts need the type loadBalancer"
    ),
    validation = (
        "self.type != 'internal' || \
         !has(self.labels) && !has(self.ipFamilies) && !has(self.ipFamilyPolicy)",
        "internal listeners share their Services: set labels and IP families in spec.services"
    ),
    validation = (
        "self.type == 'nodePort' || !has(self.nodePort)",
        "nodePort needs the type nodePort"
    ),
    validation = (
        "self.type == 'nodePort' || !has(self.advertisedHost) || \
         self.advertisedHost.contains('{broker}')",
        "advertisedHost must contain {broker}: each broker needs an address of its own"
    ),
    validation = (
        "self.type == 'loadBalancer' || !has(self.sourceRanges)",
        "sourceRanges needs the type loadBalancer"
    ),
    validation = (
        "self.type != 'internal' || !has(self.serviceAnnotations)",
        "serviceAnnotations needs another type than internal"
    ),
    validation = (
        "!(self.type in ['ingress', 'tlsRoute']) || \
         self.tls && has(self.bootstrapHost) && (has(self.advertisedHost) || has(self.brokers))",
        "the types ingress and tlsRoute need tls, bootstrapHost and advertisedHost: the proxy \
         chooses the broker by the host name in the TLS handshake"
    ),
    validation = (
        "self.type != 'route' || self.tls",
        "the type route needs tls: the router chooses the broker by the host name in the TLS \
         handshake"
    ),
    validation = (
        "self.type in ['ingress', 'tlsRoute', 'route'] || \
         !has(self.advertisedPort) && !has(self.routeAnnotations)",
        "advertisedPort and routeAnnotations need the type ingress or tlsRoute, or route"
    ),
    validation = (
        "self.type == 'ingress' || !has(self.ingressClass)",
        "ingressClass needs the type ingress"
    ),
    validation = (
        "(self.type == 'tlsRoute') == has(self.gateways)",
        "the type tlsRoute needs gateways, and gateways needs the type tlsRoute"
    ),
    validation = (
        "(self.authentication == 'oauth') == has(self.oauth)",
        "the authentication oauth needs the field oauth, and that field needs this authentication"
    ),
    validation = (
        "!has(self.certificateIssuer) || self.tls && !has(self.certificateSecret)",
        "certificateIssuer needs tls, and must not be set together with certificateSecret"
    ),
    validation = (
        "!has(self.clientAuthority) || self.authentication == 'tls'",
        "clientAuthority needs the authentication tls"
    )
)]
pub struct Listener {
    /// The name of the listener. It is part of the names of its Services.
    #[schemars(length(max = 11), regex(pattern = "^[a-z][a-z0-9]*$"))]
    pub name: String,
    /// The port of the Services and of the brokers. If the brokers already use it for their quorum
    /// or their metrics, they listen on this port plus 10000.
    #[schemars(range(min = 1024, max = 65_535))]
    pub port: i32,
    /// Where the clients are. All types but `internal` have one Service for each broker and one
    /// for `bootstrap.servers`. With `ingress`, `tlsRoute` and `route`, each Service also gets an
    /// Ingress, a TLSRoute or an OpenShift Route.
    #[serde(default, rename = "type")]
    pub type_: ListenerType,
    /// Whether connections are encrypted.
    #[serde(default)]
    pub tls: bool,
    /// How clients authenticate: with the password (`scram`) or the certificate (`tls`) of a
    /// KafkaUser, or with a token (`oauth`). With `none` every client is `User:ANONYMOUS`.
    #[serde(default)]
    pub authentication: Authentication,
    /// The identity provider, for the authentication `oauth`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth: Option<Oauth>,
    /// The CAs that sign client certificates for mTLS, in place of the cluster CA. By default, the
    /// listener refuses certificates with the subject of a super user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_authority: Option<ClientAuthority>,
    /// The issuer of cert-manager for the certificate that the brokers present. The operator writes
    /// a Certificate with the listener's hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_issuer: Option<IssuerReference>,
    /// A Secret of the type `kubernetes.io/tls` with the certificate that the brokers present. If
    /// unset, the operator issues the certificate. Brokers use a renewed Secret without a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub certificate_secret: Option<String>,
    /// The host name or IP address at which clients reach a broker. `{broker}` stands for the
    /// broker's id. For `nodePort`, the host may resolve to any node. The default is the address of
    /// the broker's load balancer, Route, node, Service or pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = r"^([-a-z0-9.]|\{broker\})+$"))]
    pub advertised_host: Option<String>,
    /// The host that clients use in `bootstrap.servers`, if you have given the bootstrap Service a
    /// name. The operator adds it to the brokers' certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = "^[-a-z0-9.]+$"))]
    pub bootstrap_host: Option<String>,
    /// The node port for `bootstrap.servers`. Broker 0 gets the next port, broker 1 the port after
    /// that, and so on. By default, Kubernetes chooses the ports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65_436))]
    pub node_port: Option<i32>,
    /// The networks, such as `10.0.0.0/8`, from which the load balancers accept clients.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 64)))]
    pub source_ranges: Vec<String>,
    /// Annotations of the listener's Services. In a value, `{broker}` stands for the broker's id,
    /// or for the word `bootstrap`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32))]
    #[schemars(extend("additionalProperties" = super::scalar::visible_schema()))]
    pub service_annotations: BTreeMap<String, Scalar>,
    /// The port at which clients reach the proxy of the routes. The default is 443.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65_535))]
    pub advertised_port: Option<i32>,
    /// The IngressClass, for the type `ingress`. Its controller must pass TLS through.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub ingress_class: Option<String>,
    /// The Gateways of the routes, for the type `tlsRoute`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 8))]
    pub gateways: Vec<GatewayReference>,
    /// Annotations of the Ingresses, TLSRoutes or Routes, with `{broker}` as in
    /// `serviceAnnotations`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32))]
    #[schemars(extend("additionalProperties" = super::scalar::visible_schema()))]
    pub route_annotations: BTreeMap<String, Scalar>,
    /// Labels of the listener's Services and routes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32))]
    #[schemars(extend("additionalProperties" = super::scalar::visible_schema()))]
    pub labels: BTreeMap<String, Scalar>,
    /// The only clients that may connect, as in `from` of a NetworkPolicy. It replaces the default
    /// that `networkPolicy` describes, and that field must not be false.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub network_policy_peers: Vec<Open>,
    /// More fields of the listener's Services.
    #[serde(flatten)]
    pub services: ServiceOptions,
    /// Settings only for `bootstrap.servers`. Labels and annotations go to its Service, or to its
    /// route if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<BootstrapOverride>,
    /// Settings for single brokers, which take precedence. Labels and annotations go to the
    /// broker's Service, or to its route if it has one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["broker".into()]))]
    pub brokers: Vec<BrokerOverride>,
}

impl Listener {
    /// Kafka's name for the protection of this listener, as in `security.protocol`.
    pub fn security_protocol(&self) -> &'static str {
        match (self.authentication, self.tls) {
            (Authentication::Scram | Authentication::Oauth, true) => "SASL_SSL",
            (Authentication::Scram | Authentication::Oauth, false) => "SASL_PLAINTEXT",
            (_, true) => "SSL",
            (_, false) => "PLAINTEXT",
        }
    }

    /// Whether the listener trusts the CA of KafkaUsers, if it asks for certificates.
    pub fn trusts_cluster_authority(&self) -> bool {
        let foreign = self.client_authority.as_ref();
        foreign.is_none_or(|it| it.trust_cluster_authority)
    }

    /// Whether KafkaUsers log in here with their certificates.
    pub fn has_tls_users(&self) -> bool {
        self.authentication == Authentication::Tls && self.trusts_cluster_authority()
    }

    /// Whether it can check the certificates of KafkaUsers against CRLs. It would then refuse the
    /// clients of a foreign CA without a CRL.
    pub fn may_revoke(&self) -> bool {
        self.has_tls_users() && (self.client_authority.is_none() || self.foreign_crl().is_some())
    }

    /// The CRLs of the CAs in `clientAuthority`.
    pub fn foreign_crl(&self) -> Option<&CrlSource> {
        self.client_authority.as_ref()?.crl.as_ref()
    }

    /// The entry of `brokers` with this id.
    pub fn broker(&self, id: usize) -> Option<&BrokerOverride> {
        self.brokers
            .iter()
            .find(|it| usize::try_from(it.broker) == Ok(id))
    }

    /// The names that its certificate needs beside the advertised hosts.
    pub fn alternative_names(&self) -> &[String] {
        self.bootstrap
            .as_ref()
            .map_or(&[], |it| &it.alternative_names)
    }

    /// Whether the operator issues the certificate that the listener presents.
    pub fn is_issued_here(&self) -> bool {
        self.tls && self.certificate_secret.is_none() && self.certificate_issuer.is_none()
    }
}

/// Where the clients of a listener are.
#[derive(
    JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default,
)]
#[serde(rename_all = "camelCase")]
pub enum ListenerType {
    /// Inside Kubernetes.
    #[default]
    Internal,
    /// Outside Kubernetes: clients connect to node ports.
    NodePort,
    /// Outside Kubernetes: clients connect to load balancers.
    LoadBalancer,
    /// Outside Kubernetes: clients connect to an ingress controller.
    Ingress,
    /// Outside Kubernetes: clients connect to a Gateway.
    TlsRoute,
    /// Outside Kubernetes: clients connect to the router of OpenShift.
    Route,
    /// Inside Kubernetes, or behind your own proxy: clients connect to cluster IPs.
    #[serde(rename = "clusterIP")]
    ClusterIp,
}

impl ListenerType {
    /// Whether clients connect to a proxy that chooses the broker by its host name.
    pub fn is_routed(self) -> bool {
        matches!(self, Self::Ingress | Self::TlsRoute | Self::Route)
    }
}

/// How the clients of a listener authenticate.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub enum Authentication {
    /// Clients are anonymous.
    #[default]
    None,
    /// SCRAM-SHA-512.
    Scram,
    /// mTLS, with a client certificate from the cluster CA or from `clientAuthority`.
    Tls,
    /// A token of an identity provider, with OAUTHBEARER.
    Oauth,
}

/// Whether ACLs decide what a client may do.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct Authorization {
    /// If true, a client may do only what an ACL allows.
    pub enabled: bool,
    /// Principals that may do everything, such as `User:admin`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 32),
        inner(length(max = 256), regex(pattern = "^User:[^;]+$"))
    )]
    pub super_users: Vec<String>,
}

/// The certificates that the operator issues for brokers, listeners and users.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = (
        "duration('10m') <= duration(self.validity) && \
         duration(self.validity) <= duration('43800h')",
        "certificates.validity must be between 10m and 43800h"
    ),
    validation = (
        "!has(self.renewAfter) || \
         duration(self.renewAfter) + duration('5m') <= duration(self.validity)",
        "certificates.renewAfter must be at least 5m shorter than certificates.validity: \
         Kubernetes needs time to update the files in the pods"
    )
)]
pub struct Certificates {
    /// How long a certificate is valid, in hours (`720h`) or minutes (`30m`).
    #[serde(default = "default_validity")]
    #[schemars(length(max = 6), regex(pattern = "^[1-9][0-9]*[hm]$"))]
    pub validity: String,
    /// The age at which a certificate is renewed. The default is half of `validity`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = "^[1-9][0-9]*[hm]$"))]
    pub renew_after: Option<String>,
    /// At this time, the operator rotates the cluster CA, if that CA was created
    /// before this time. Clients that trust only the old CA continue to work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub renew_authority_at: Option<String>,
    /// A Secret with your own CA, in `tls.crt` and `tls.key`. It signs the
    /// certificate that listeners present to clients. The operator only reads this Secret. Setting
    /// or removing the field restarts the brokers, one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = NAME))]
    pub authority_secret: Option<String>,
    /// How long the new root of your own CA is in `ca.crt` before it is used, so that clients
    /// can read that file again: `72h`, `30m` or `0s`. The default is `24h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 5), regex(pattern = "^[0-9]+[hms]$"))]
    pub trust_period: Option<String>,
    /// Revokes the certificates of a deleted KafkaUser, with a CRL for the mTLS listeners. A change
    /// restarts the brokers, one at a time. If unset, it is on, but running brokers that lack it
    /// get it only with their next image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revocation: Option<bool>,
}

impl Default for Certificates {
    fn default() -> Self {
        Self {
            validity: default_validity(),
            renew_after: None,
            renew_authority_at: None,
            authority_secret: None,
            trust_period: None,
            revocation: None,
        }
    }
}

fn default_validity() -> String {
    "8760h".to_owned()
}

/// How clients reach a listener.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ListenerStatus {
    /// The name of the listener.
    #[schemars(length(max = 11))]
    pub name: String,
    /// The value of `bootstrap.servers` for its clients.
    #[schemars(length(max = 512))]
    pub bootstrap_servers: String,
}
