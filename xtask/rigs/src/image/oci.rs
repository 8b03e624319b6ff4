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
        // Docker's classic image store reads only this file.
        let for_docker = json!([{
            "Config": path_of(&manifest["config"]),
            "RepoTags": [with_tag(name)],
            "Layers": self.layers.iter().map(path_of).collect::<Vec<_>>(),
        }]);
        fs::write(layout.join("manifest.json"), for_docker.to_string())?;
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

/// Docker refuses to load a name without a tag.
fn with_tag(name: &str) -> String {
    let has_tag = name.rsplit('/').next().is_some_and(|it| it.contains(':'));
    format!("{name}{}", if has_tag { "" } else { ":latest" })
}

/// The place of a blob in the archive.
fn path_of(descriptor: &Value) -> String {
    let digest = descriptor["digest"].as_str().unwrap_or_default();
    format!("blobs/{}", digest.replace(':', "/"))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manifest_for_docker_leads_to_the_config_and_the_layers() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let root = packing::empty_folder(folder.path().join("root"))?;
        let archive = folder.path().join("image.tar");
        let mut layout = Layout::new(folder.path().join("oci"), true)?;
        for file in ["first", "second"] {
            fs::write(root.join(file), file)?;
            layout.add_layer(&root)?;
        }
        let extract = |path: &Value, filter: &str| {
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("tar -xOf \"$0\" {path} | {filter}")]);
            workspace::output(shell.arg(&archive))
        };
        for (name, tagged) in [("a:1", "a:1"), ("localhost:1/a", "localhost:1/a:latest")] {
            layout.pack(name, &json!({}), &archive)?;
            let images: Value = serde_json::from_str(&extract(&json!("manifest.json"), "cat")?)?;
            assert_eq!(images[0]["RepoTags"], json!([tagged]));
            let config: Value = serde_json::from_str(&extract(&images[0]["Config"], "cat")?)?;
            for at in 0..2 {
                let sum = extract(&images[0]["Layers"][at], "gunzip | sha256sum")?;
                assert_eq!(
                    config["rootfs"]["diff_ids"][at],
                    format!("sha256:{sum:.64}")
                );
            }
        }
        Ok(())
    }
}
