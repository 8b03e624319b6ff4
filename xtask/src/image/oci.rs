//! Packs folders as the layers of an OCI archive. The same folders always give the same archive.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context;
use serde_json::{Value, json};

use crate::{packing, workspace};

/// An OCI image layout. It may be packed again after each new layer.
pub(super) struct Layout {
    folder: PathBuf,
    /// Compresses faster, for when size does not matter.
    hasty: bool,
    layers: Vec<Value>,
    /// The digests of the layers before compression.
    diff_ids: Vec<String>,
}

impl Layout {
    pub(super) fn new(folder: PathBuf, hasty: bool) -> anyhow::Result<Self> {
        let folder = packing::empty_folder(folder)?;
        fs::create_dir_all(folder.join("blobs/sha256"))?;
        fs::write(
            folder.join("oci-layout"),
            r#"{"imageLayoutVersion":"1.0.0"}"#,
        )?;
        Ok(Self {
            folder,
            hasty,
            layers: Vec::new(),
            diff_ids: Vec::new(),
        })
    }

    pub(super) fn add_layer(&mut self, root: &Path) -> anyhow::Result<()> {
        let layer = self.folder.join("layer.tar");
        packing::tar(root, &layer)?;
        self.diff_ids.push(digest(&layer)?);
        let layer = packing::gzip(&layer, self.hasty)?;
        self.layers
            .push(blob(&self.folder, &layer, &media("layer.v1.tar+gzip"))?);
        Ok(())
    }

    /// `config` has the user, the entry point and the other defaults of a container.
    pub(super) fn pack(&self, name: &str, config: &Value, archive: &Path) -> anyhow::Result<()> {
        let layout = &self.folder;
        let config = json!({
            "architecture": packing::architecture(),
            "os": "linux",
            "config": config,
            "rootfs": { "type": "layers", "diff_ids": self.diff_ids },
        });
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": media("manifest.v1+json"),
            "config": document(layout, &config, &media("config.v1+json"))?,
            "layers": self.layers,
        });
        let mut manifest = document(layout, &manifest, &media("manifest.v1+json"))?;
        manifest["annotations"] = json!({
            "io.containerd.image.name": name,
            "org.opencontainers.image.ref.name": name.rsplit(':').next(),
        });
        let index = json!({ "schemaVersion": 2, "manifests": [manifest] });
        fs::write(layout.join("index.json"), index.to_string())?;
        packing::set_modes(layout)?;
        packing::tar(layout, archive)?;
        let megabytes = fs::metadata(archive)?.len() as f64 / 1e6;
        println!("{name}: {megabytes:.1} MB, {}", archive.display());
        Ok(())
    }
}

fn media(kind: &str) -> String {
    format!("application/vnd.oci.image.{kind}")
}

fn document(layout: &Path, document: &Value, media_type: &str) -> anyhow::Result<Value> {
    let file = layout.join("document.json");
    fs::write(&file, document.to_string())?;
    blob(layout, &file, media_type)
}

/// Moves a file into the blobs of the layout, and returns its descriptor.
fn blob(layout: &Path, file: &Path, media_type: &str) -> anyhow::Result<Value> {
    let digest = digest(file)?;
    let size = fs::metadata(file)?.len();
    fs::rename(file, layout.join("blobs").join(digest.replace(':', "/")))?;
    Ok(json!({ "mediaType": media_type, "digest": digest, "size": size }))
}

fn digest(file: &Path) -> anyhow::Result<String> {
    let printed = workspace::output(Command::new("sha256sum").arg(file))?;
    let sum = printed
        .split_whitespace()
        .next()
        .context("read what sha256sum printed")?;
    Ok(format!("sha256:{sum}"))
}
