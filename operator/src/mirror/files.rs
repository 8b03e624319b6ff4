//! Keeps the client properties files of mirrors in the Secret with the admin token. Every pod
//! mounts that Secret, and its folder is the default of `mirror.config.dir`. So no broker restarts.

use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, ResourceExt,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::{Value, json};

use super::error::MirrorError;
use crate::{
    cluster::{
        Context,
        model::names::{MIRROR_FILE_SUFFIX, Names, SECRETS_CHANGED_AT, SET},
        observe::objects::api,
    },
    kubernetes::{
        manifest::Kind,
        secret::{encode, entry},
    },
};

/// Tells the operator's files from those that a person has added. It is the last line, so that the
/// line numbers in the brokers' messages fit the user's own file.
const MARK: &str = "# Written for a KafkaMirror.\n";

/// The Secret as it was read.
pub(super) struct Files<'a, B> {
    context: &'a Context<B>,
    names: &'a Names,
    secret: Value,
}

impl<'a, B> Files<'a, B> {
    pub(super) async fn read(
        context: &'a Context<B>,
        names: &'a Names,
    ) -> Result<Self, MirrorError> {
        let name = names.brokers();
        let found = api(&context.client, names, Kind::Secret)
            .get_opt(&name)
            .await;
        let found = found.map_err(MirrorError::of_request(format!("read the Secret {name}")))?;
        Ok(Self {
            context,
            names,
            secret: json!(found),
        })
    }

    /// The mirrors for which the operator has written a file.
    pub(super) fn mirrors(&self) -> impl Iterator<Item = &str> {
        let entries = self.secret["data"].as_object().into_iter().flatten();
        entries
            .filter(|(key, _)| entry(&self.secret, key).is_some_and(|it| it.ends_with(MARK)))
            .filter_map(|(key, _)| key.strip_suffix(MIRROR_FILE_SUFFIX))
    }

    /// Writes the file of a mirror, or removes it.
    pub(super) async fn set(&self, mirror: &str, text: Option<String>) -> Result<(), MirrorError> {
        let key = format!("{mirror}{MIRROR_FILE_SUFFIX}");
        let text = text.map(|it| it + MARK);
        if entry(&self.secret, &key).filter(|it| it.ends_with(MARK)) == text {
            return Ok(());
        }
        let name = self.names.brokers();
        let patch = json!({ "data": { key: text.as_deref().map(encode) } });
        let secrets = api(&self.context.client, self.names, Kind::Secret);
        let written = secrets
            .patch(&name, &PatchParams::default(), &Patch::Merge(patch))
            .await;
        written.map_err(MirrorError::of_request(format!("write the Secret {name}")))?;
        if let Err(error) = self.refresh_mounts().await {
            tracing::debug!("annotate the pods: {error}");
        }
        Ok(())
    }

    /// The kubelet updates the mounts of a changed pod at once, and others within two minutes.
    async fn refresh_mounts(&self) -> kube::Result<()> {
        let brokers =
            ListParams::default().labels(&format!("{},{SET}", self.names.selector_text()));
        let pods = Api::<Pod>::namespaced(self.context.client.clone(), self.names.namespace());
        let now = (self.context.now)();
        for pod in pods.list_metadata(&brokers).await? {
            let patch = json!({ "metadata": { "annotations": { SECRETS_CHANGED_AT: now } } });
            pods.patch_metadata(
                &pod.name_any(),
                &PatchParams::default(),
                &Patch::Merge(patch),
            )
            .await?;
        }
        Ok(())
    }
}
