//! Classifies the volumes of the original pod.

use k8s_openapi::api::core::v1::{self, Container, PersistentVolumeClaimSpec};
use serde_json::Value;

use super::object::{items, text};
use super::workload::Workload;

/// A volume of the pod, or one that a StatefulSet creates from a template.
pub(super) struct Volume<'a> {
    pub(super) name: &'a str,
    pub(super) source: Source<'a>,
    is_read_only: bool,
}

/// The storage behind a volume.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    /// The claim with this name.
    Claim(&'a str),
    ClaimTemplate(Option<&'a PersistentVolumeClaimSpec>),
    HostPath,
    /// A block device of this type, which the scheduler or the attacher gives to only one pod.
    Disk(&'static str),
    /// Storage that is created with its pod.
    PerPod,
    /// Content that the kubelet puts into each pod.
    Provided,
    /// Any other type, including those that this version does not know.
    Other,
}

impl Volume<'_> {
    /// Returns true unless each replica is known to have its own files.
    pub(super) fn may_be_shared(&self) -> bool {
        !matches!(self.source, Source::PerPod | Source::Provided)
    }

    pub(super) fn is_writable_by(&self, container: &Container) -> bool {
        let is_mounted =
            items(&container.volume_mounts).iter().any(|it| it.name == self.name && it.read_only != Some(true));
        let is_attached = items(&container.volume_devices).iter().any(|device| device.name == self.name);
        !self.is_read_only && (is_mounted || is_attached)
    }
}

/// Returns all volumes of the original pod.
pub(super) fn read<'a>(workload: &'a Workload<'_>) -> Vec<Volume<'a>> {
    let templates = workload.spec.stateful().map_or(&[][..], |spec| items(&spec.volume_claim_templates));
    let mut volumes = Vec::new();
    for (at, volume) in items(&workload.pod.volumes).iter().enumerate() {
        // A claim template replaces a volume with its name.
        if templates.iter().all(|template| text(&template.metadata.name) != volume.name) {
            let source = source(volume, &workload.raw_pod()["volumes"][at]);
            volumes.push(Volume { name: &volume.name, source, is_read_only: is_read_only(volume) });
        }
    }
    for template in templates {
        let source = Source::ClaimTemplate(template.spec.as_ref());
        volumes.push(Volume { name: text(&template.metadata.name), source, is_read_only: false });
    }
    volumes
}

fn source<'a>(volume: &'a v1::Volume, raw: &Value) -> Source<'a> {
    // A volume with only a name is an `emptyDir`. The typed one cannot tell that from a type that it does not know.
    let has_only_name = raw.as_object().is_none_or(|fields| fields.values().filter(|it| !it.is_null()).count() <= 1);
    let is_provided = volume.config_map.is_some()
        || volume.secret.is_some()
        || volume.downward_api.is_some()
        || volume.projected.is_some()
        || volume.image.is_some();

    if let Some(claim) = &volume.persistent_volume_claim {
        Source::Claim(&claim.claim_name)
    } else if volume.host_path.is_some() {
        Source::HostPath
    } else if let Some(disk) = disk_type(volume) {
        Source::Disk(disk)
    } else if volume.empty_dir.is_some() || volume.ephemeral.is_some() || has_only_name {
        Source::PerPod
    } else if is_provided {
        Source::Provided
    } else {
        Source::Other
    }
}

fn disk_type(volume: &v1::Volume) -> Option<&'static str> {
    let types = [
        ("awsElasticBlockStore", volume.aws_elastic_block_store.is_some()),
        ("azureDisk", volume.azure_disk.is_some()),
        ("cinder", volume.cinder.is_some()),
        ("fc", volume.fc.is_some()),
        ("gcePersistentDisk", volume.gce_persistent_disk.is_some()),
        ("iscsi", volume.iscsi.is_some()),
        ("portworxVolume", volume.portworx_volume.is_some()),
        ("rbd", volume.rbd.is_some()),
        ("vsphereVolume", volume.vsphere_volume.is_some()),
    ];
    types.into_iter().find_map(|(name, is_set)| is_set.then_some(name))
}

fn is_read_only(volume: &v1::Volume) -> bool {
    let settings = [
        volume.persistent_volume_claim.as_ref().and_then(|source| source.read_only),
        volume.nfs.as_ref().and_then(|source| source.read_only),
        volume.csi.as_ref().and_then(|source| source.read_only),
        volume.azure_file.as_ref().and_then(|source| source.read_only),
    ];
    settings.contains(&Some(true))
}
