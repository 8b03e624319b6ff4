//! Reads and writes the Secrets of one user.
//!
//! Invariant: every request goes to the user's own namespace, and each write fails if the Secret is
//! not the one that was read.

use std::time::Duration;

use kube::{
    Api, Client, ResourceExt,
    api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams, Preconditions},
};
use odradek_client::Secret;
use serde_json::{Value, json};

use super::{
    credentials::Issuer, error::UserError, inputs::Inputs, names::namespace, password, secret,
};
use crate::{
    cluster::model::names::Names,
    crd::{user::KafkaUser, warnings::Warning},
    kubernetes::manifest::Kind,
    kubernetes::status::FIELD_MANAGER,
    pki::register::Leaf,
};

/// The Secret of a user, as the API server has it. The default stands for no Secret.
#[derive(Default)]
pub(super) struct Stored {
    pub(super) name: Option<String>,
    pub(super) version: Option<String>,
    pub(super) password: Option<Secret>,
    pub(super) due_in: Option<Duration>,
    pub(super) warning: Option<Warning>,
}

/// The Secret of a user before it is written.
pub(super) struct Draft {
    stored: Stored,
    /// The wanted Secret, and the existing one.
    secret: Option<(Value, Option<Value>)>,
    /// The Secret of an earlier name.
    earlier: Option<Value>,
    /// The certificate that the user has, if the cluster has a register.
    pub(super) old: Option<Leaf>,
    /// The certificate that replaces it, likewise.
    pub(super) new: Option<Leaf>,
}

/// The Secrets in the namespace of one user.
pub(super) struct Store<'a> {
    api: Api<DynamicObject>,
    user: &'a KafkaUser,
}

impl<'a> Store<'a> {
    pub(super) fn new(client: &Client, user: &'a KafkaUser) -> Self {
        let api = Api::namespaced_with(client.clone(), namespace(user), &Kind::Secret.resource());
        Self { api, user }
    }

    /// Decides the content of the user's Secret. Adds the Secret with the user's own password to
    /// `inputs`. A missing Secret gets the `retained` password.
    pub(super) async fn draft(
        &self,
        issuer: &Issuer<'_>,
        names: &Names,
        retained: Option<Secret>,
        inputs: &mut Inputs,
    ) -> Result<Draft, UserError> {
        let mut secret = None;
        let mut old = None;
        let mut new = None;
        let user = self.user;
        let mut stored = Stored {
            name: secret::name(user),
            ..Stored::default()
        };
        let earlier = self.earlier(stored.name.as_deref()).await?;
        if let Some(name) = &stored.name {
            let mut given = None;
            if let Some(entry) = &user.spec.password_secret {
                let source = self.read(&entry.name).await?;
                inputs.add(Kind::Secret, namespace(user), &entry.name, source.as_ref());
                let (password, warning) = password::read(entry, source.as_ref())?;
                given = Some(password);
                stored.warning = warning;
            }
            let existing = self.read(name).await?;
            if let Some(existing) = &existing {
                secret::check_owner(user, existing)?;
            }
            let known = existing.as_ref().or(earlier.as_ref());
            if known.is_none() && self.is_deleted().await.map_err(failed(name))? {
                return Err(UserError::Deleting(format!("Secret {name}")));
            }
            let given = given.or_else(|| retained.filter(|_| known.is_none()));
            old = known.and_then(|it| issuer.leaf(user, it));
            let known = known.filter(|_| old.as_ref().is_none_or(|it| issuer.may_keep(user, it)));
            let credentials = issuer.credentials(user, known, given)?;
            new = issuer
                .leaf(user, &credentials.document)
                .filter(|it| old.as_ref() != Some(it));
            let wanted = secret::wanted(user, names, name, credentials.document)?;
            secret = Some((wanted, existing));
            stored.password = credentials.password;
            stored.due_in = credentials.due_in;
        }
        Ok(Draft {
            stored,
            secret,
            earlier,
            old,
            new,
        })
    }

    /// Writes the user's Secret, and then deletes the Secret of its earlier name.
    pub(super) async fn commit(&self, draft: Draft) -> Result<Stored, UserError> {
        let mut stored = draft.stored;
        if let (Some(name), Some((wanted, existing))) = (&stored.name, draft.secret) {
            stored.version = self.write(name, wanted, existing).await?;
        }
        if let Some(earlier) = draft.earlier {
            self.delete(&earlier).await?;
        }
        Ok(stored)
    }

    /// Whether the Secret went with its KafkaUser, which the watch may not have reported yet. Only
    /// a Secret that was deleted by itself asks for new credentials.
    async fn is_deleted(&self) -> kube::Result<bool> {
        let user = self.user;
        if user
            .status
            .as_ref()
            .is_none_or(|it| it.secret_version.is_none())
        {
            return Ok(false);
        }
        let api = Api::<KafkaUser>::namespaced(self.api.clone().into_client(), namespace(user));
        let by_name = ListParams::default().fields(&format!("metadata.name={}", user.name_any()));
        let mut present = api.list_metadata(&by_name).await?.into_iter();
        Ok(!present.any(|it| it.uid() == user.uid() && it.metadata.deletion_timestamp.is_none()))
    }

    /// The Secret that the operator has written for the user under another name than `name`.
    async fn earlier(&self, name: Option<&str>) -> Result<Option<Value>, UserError> {
        let status = self.user.status.as_ref();
        let earlier = status.and_then(|it| it.secret_name.clone());
        let earlier = earlier.unwrap_or_else(|| self.user.name_any());
        let source = self.user.spec.password_secret.as_ref();
        // A Secret that has become the source of the password must stay.
        if name == Some(&earlier) || source.is_some_and(|it| it.name == earlier) {
            return Ok(None);
        }
        let earlier = self.read(&earlier).await?;
        Ok(earlier.filter(|it| secret::check_owner(self.user, it).is_ok()))
    }

    async fn read(&self, name: &str) -> Result<Option<Value>, UserError> {
        let secret = self.api.get_opt(name).await;
        Ok(secret.map_err(failed(name))?.map(|it| json!(it)))
    }

    /// Writes the Secret if it differs. Returns its `resourceVersion`.
    async fn write(
        &self,
        name: &str,
        wanted: Value,
        existing: Option<Value>,
    ) -> Result<Option<String>, UserError> {
        let field_manager = Some(FIELD_MANAGER.to_owned());
        let Some(existing) = existing else {
            let parameters = PostParams {
                field_manager,
                ..PostParams::default()
            };
            let wanted = serde_json::from_value(wanted).expect("a manifest is an object");
            let created = self.api.create(&parameters, &wanted).await;
            return Ok(created.map_err(failed(name))?.resource_version());
        };
        let Some(patch) = secret::patch(&wanted, &existing) else {
            return Ok(metadata(&existing, "resourceVersion"));
        };
        let parameters = PatchParams {
            field_manager,
            ..PatchParams::default()
        };
        let patched = self
            .api
            .patch(name, &parameters, &Patch::Merge(patch))
            .await;
        Ok(patched.map_err(failed(name))?.resource_version())
    }

    async fn delete(&self, secret: &Value) -> Result<(), UserError> {
        let name = metadata(secret, "name").unwrap_or_default();
        let parameters = DeleteParams::default().preconditions(Preconditions {
            uid: metadata(secret, "uid"),
            resource_version: metadata(secret, "resourceVersion"),
        });
        match self.api.delete(&name, &parameters).await {
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            deleted => deleted.map(drop).map_err(failed(&name)),
        }
    }
}

fn metadata(secret: &Value, field: &str) -> Option<String> {
    secret["metadata"][field].as_str().map(str::to_owned)
}

fn failed(name: &str) -> impl FnOnce(kube::Error) -> UserError {
    move |error| UserError::of_request(format!("Secret {name}"), error)
}
