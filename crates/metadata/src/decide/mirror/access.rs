//! Merges the ACLs and quotas of a mirror's source into those of this cluster.
//!
//! The mirror's ledger has each value as it was copied, so this is a three-way merge.
//!
//! **Invariants:**
//! - An ACL or a quota that somebody has made, changed or deleted here stays that way, with two
//!   exceptions that keep a copy as strict as its original. A DENY of the source comes back. An ACL
//!   that both clusters have ends with the source's, unless a writable topic may need it.
//! - Once a topic is promoted, its clients depend on this cluster while the source is dismantled.
//!   From then on, a deletion is copied only for an ACL on topics, none of which is promoted, and a
//!   new DENY only if it also reaches a copy.
//! - Between two clusters that mirror each other, a rule flows only from its
//!   [owner](crate::mirror::ownership). Whichever has made it, it follows the owner for as long as
//!   both have the same.

use std::collections::{BTreeMap, BTreeSet};

use odradek_protocol::{
    ErrorCode,
    acl::{DENY, LITERAL, Operation, ResourceType},
    messages::{
        alter_client_quotas::OpData,
        create_acls::AclCreation,
        describe_client_quotas::{EntityData, EntryData},
    },
};
use uuid::Uuid;

use super::{
    ledger::{
        ACL, KEY_BYTES_MAX, OWN, QUOTA, RECORDS_MAX, acl_key, is_shared, names_topic, principal_of,
        quota_key,
    },
    ownership,
};
use crate::{
    decide::{
        Refusal,
        acls::{Binding, create_rules},
        quotas::{QuotaAlteration, alter_quotas},
    },
    image::{AccessRule, MetadataImage, QuotaEntity, ResourcePattern, access_rule_record},
    mirror::{FORCED, FORMER_FENCE, MirrorLedgerRecord, MirrorRecord, ownership::Role},
    records::{AccessRuleRecord, Record},
};

/// The result of a merge.
#[derive(Debug, Default)]
pub struct Merged {
    /// Empty if nothing is left to copy.
    pub records: Vec<Record>,
    /// The reasons for ACLs and quotas that are invalid here.
    pub refused: Vec<Refusal>,
    /// The number of ACLs and quotas that stay different from the source's.
    pub kept: usize,
    /// The number of those that the source has deleted, and that a writable topic may need.
    pub outliving: usize,
}

impl Merged {
    /// Whether it removes a quota, or an ACL that is about more than one topic.
    pub fn removes_general_rules(&self) -> bool {
        self.records.iter().any(|record| match record {
            Record::AccessRule(rule) => {
                let pattern = ResourcePattern {
                    resource_type: rule.resource_type,
                    pattern_type: rule.pattern_type,
                    name: rule.resource_name.as_str().into(),
                };
                rule.is_removed && !names_topic(&pattern)
            }
            Record::ClientQuota(quota) => quota.is_removed,
            _ => false,
        })
    }
}

/// The ACL that stops the producers of a topic in a Kafka source.
pub fn fence(topic: &str) -> AclCreation {
    AclCreation {
        resource_type: ResourceType::Topic.number(),
        resource_name: topic.to_owned(),
        resource_pattern_type: LITERAL,
        principal: "User:*".to_owned(),
        host: "*".to_owned(),
        operation: Operation::Write.number(),
        permission_type: DENY,
    }
}

/// Whether `acl` is the fence of a cancelled promotion, which the mirror is about to remove.
pub fn is_cancelled_fence(image: &MetadataImage, acl: &AclCreation) -> bool {
    is_own_fence(image, acl)
        && image
            .topic(&acl.resource_name)
            .is_some_and(|it| image.mirrors.state(it.id).is_mirrored())
}

/// Whether a mirror of this cluster may have added `acl` to its source as a fence.
fn is_own_fence(image: &MetadataImage, acl: &AclCreation) -> bool {
    let topic = image
        .topic(&acl.resource_name)
        .and_then(|it| image.mirrors.topic(it.id));
    topic.is_some_and(|it| it.owns_fence()) && *acl == fence(&acl.resource_name)
}

/// Whether this cluster has `acl`.
pub fn has_acl(image: &MetadataImage, acl: &AclCreation) -> bool {
    let (pattern, rule) = binding(acl);
    image.acls.contains(&pattern, &rule)
}

/// The topic that `acl` names, unless it has a prefix or a wildcard.
pub fn named_topic(acl: &AclCreation) -> Option<&str> {
    names_topic(&binding(acl).0).then_some(&acl.resource_name)
}

/// Changes the source's `acls` so that nobody gains access to the copy of `topic`. The source has
/// deleted that topic, so its rules for the name are no longer about these records. `is_open`
/// says whether everybody may use a topic without ACLs here.
pub fn keep_closed(
    image: &MetadataImage,
    mirror: &str,
    topic: &str,
    is_open: bool,
    acls: &mut Vec<AclCreation>,
) {
    let is_named = |acl: &AclCreation| named_topic(acl) == Some(topic);
    acls.retain(|it| !is_named(it) || it.permission_type == DENY || has_acl(image, it));
    let mut allowing = Vec::new();
    for (pattern, rule) in image.acls.iter() {
        if !names_topic(pattern) || *pattern.name != *topic {
            continue;
        }
        let acl = creation_of(pattern, rule);
        let is_copied = image.mirrors.in_ledger(mirror, &acl_key(pattern, rule));
        if !is_copied || acls.contains(&acl) {
            continue;
        }
        if rule.permission == DENY {
            acls.push(acl);
        } else {
            allowing.push(acl);
        }
    }
    if is_open && !acls.iter().any(is_named) {
        acls.append(&mut allowing);
    }
}

fn creation_of(pattern: &ResourcePattern, rule: &AccessRule) -> AclCreation {
    AclCreation {
        resource_type: pattern.resource_type,
        resource_name: pattern.name.to_string(),
        resource_pattern_type: pattern.pattern_type,
        principal: rule.principal.to_string(),
        host: rule.host.to_string(),
        operation: rule.operation,
        permission_type: rule.permission,
    }
}

/// `acls` and `quotas` are all that the source has, or `None` if they are unknown. The caller
/// leaves out the ACLs that name a topic which the mirror does not select.
pub fn copy_access(
    image: &MetadataImage,
    mirror: &str,
    acls: Option<&[AclCreation]>,
    quotas: Option<&[EntryData]>,
) -> Merged {
    copy_access_with(image, mirror, &[], acls, quotas)
}

/// Like [`copy_access`]. The topics `taken` follow the source a last time, if this cluster is still
/// taking them over.
pub fn copy_access_with(
    image: &MetadataImage,
    mirror: &str,
    taken: &[Uuid],
    acls: Option<&[AclCreation]>,
    quotas: Option<&[EntryData]>,
) -> Merged {
    let name_of = |id| Some(&*image.topic_by_id(id)?.name);
    let follows = |id: &Uuid| match ownership::of_topic(image, *id).map(|it| it.role) {
        Some(Role::Copy) => true,
        Some(Role::TakingOver) => taken.contains(id),
        _ => false,
    };
    let ids = image.mirrors.topics_of(mirror).map(|it| it.topic_id);
    let copies: BTreeSet<_> = ids.filter(follows).filter_map(name_of).collect();
    let Some(mirror) = image
        .mirrors
        .get(mirror)
        .filter(|it| !copies.is_empty() && !it.is_paused)
    else {
        return Merged::default();
    };
    let is_shared = is_shared(image, &mirror.name);
    let pair = ownership::of_pair(image, mirror);
    let promoted = if pair.is_some() {
        let is_claim =
            |id: &Uuid| ownership::of_topic(image, *id).is_some_and(|it| it.role.is_claim());
        let ids = image.mirrors.topics().map(|it| it.topic_id);
        ids.filter(is_claim).filter_map(name_of).collect()
    } else if is_shared {
        BTreeSet::new()
    } else {
        migrated(image, mirror)
    };
    let writable = image.topics.iter();
    let writable =
        writable.filter(|it| !it.is_internal() && !image.mirrors.state(it.id).is_mirrored());
    let mut merge = Merge {
        image,
        mirror,
        is_shared,
        follows_general: pair.is_none_or(|it| !it.is_ours),
        promoted,
        copies,
        writable: writable.map(|it| &*it.name).collect(),
        merged: Merged::default(),
    };
    if let Some(acls) = acls.filter(|_| mirror.settings.copies_acls) {
        merge.acls(acls);
    }
    if let Some(quotas) = quotas.filter(|_| mirror.settings.copies_quotas && merge.follows_general)
    {
        merge.quotas(quotas);
    }
    merge.merged
}

/// The topics whose applications have left the mirror's source for good.
fn migrated<'a>(image: &'a MetadataImage, mirror: &MirrorRecord) -> BTreeSet<&'a str> {
    // Teams may move out of one source with a mirror each.
    let siblings = image.mirrors.iter();
    let siblings = siblings.filter(|it| it.source_cluster_id == mirror.source_cluster_id);
    let siblings: Vec<_> = siblings.collect();
    let promoted = image.mirrors.topics().filter(|it| {
        if siblings.iter().any(|sibling| sibling.name == it.mirror) {
            it.is_promoted()
        } else {
            // A switch to a standby has replaced the record of where the topic came from.
            1 < it.generation
        }
    });
    let promoted = promoted.filter_map(|it| Some(&*image.topic_by_id(it.topic_id)?.name));
    // The application stays here if its topic is deleted and created again, but not after a drill.
    let retired = siblings.iter().flat_map(|&sibling| {
        let is_forced = |name| {
            image
                .mirrors
                .in_ledger(&sibling.name, &format!("{FORCED}{name}"))
        };
        sibling
            .retired_topics
            .iter()
            .filter(move |it| !is_forced(*it))
    });
    promoted.chain(retired.map(String::as_str)).collect()
}

struct Merge<'a> {
    image: &'a MetadataImage,
    mirror: &'a MirrorRecord,
    is_shared: bool,
    /// Whether the source owns the rules that name no topic of this cluster.
    follows_general: bool,
    /// The topics whose clients keep their rules.
    promoted: BTreeSet<&'a str>,
    /// The topics that follow the source.
    copies: BTreeSet<&'a str>,
    /// The topics that are no copies.
    writable: BTreeSet<&'a str>,
    merged: Merged,
}

/// An ACL or a quota of this cluster.
struct Local {
    value: String,
    /// Its fate if the source deletes it.
    fate: EntryChange,
    /// Whether it stays anyway if it was made here.
    is_needed: bool,
}

enum EntryChange {
    Deleted(Box<Record>),
    /// A promoted topic may need it.
    Outlives,
    /// It is none of the mirror's business.
    Stays,
}

/// An ACL or a quota of the source.
struct Remote {
    value: String,
    /// `None` while it is not copied. The ledger still remembers a deletion that was made here.
    creation: Option<Result<Vec<Record>, Refusal>>,
    returns: Returns,
}

/// Whether a rule of the source comes back after a deletion here.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Returns {
    Never,
    UnlessOwn,
    Always,
}

impl Merge<'_> {
    fn acls(&mut self, acls: &[AclCreation]) {
        let here = self.image.acls.iter().map(|(pattern, rule)| {
            let fate = if !self.covers(pattern, rule) {
                EntryChange::Stays
            } else if may_serve(pattern, &self.promoted) {
                EntryChange::Outlives
            } else {
                EntryChange::Deleted(Box::new(
                    AccessRuleRecord {
                        is_removed: true,
                        ..access_rule_record(pattern, rule)
                    }
                    .into(),
                ))
            };
            let value = String::new();
            let is_needed = may_serve(pattern, &self.writable);
            (
                acl_key(pattern, rule),
                Local {
                    value,
                    fate,
                    is_needed,
                },
            )
        });
        let here = here.collect();
        let fences = self.former_fences(acls);
        let acls = acls
            .iter()
            .filter(|it| !is_own_fence(self.image, it) && !fences.contains(it));
        let acls: Vec<_> = acls.map(binding).collect();
        let there = acls.iter().zip(create_rules(self.image, &acls));
        let there = there.map(|((pattern, rule), creation)| {
            // Such a DENY keeps clients that have moved from returning to the source.
            let locks_out = rule.permission == DENY
                && may_serve(pattern, &self.promoted)
                && !may_serve(pattern, &self.copies);
            let creation = (self.covers(pattern, rule) && !locks_out).then_some(creation);
            let value = String::new();
            let is_of_copy = names_topic(pattern) && self.image.topic(&pattern.name).is_some();
            let returns = match rule.permission {
                DENY if is_of_copy => Returns::Always,
                // In a shared cluster, the other rules may also be deleted at their origin.
                DENY if !self.is_shared && !may_serve(pattern, &self.promoted) => {
                    Returns::UnlessOwn
                }
                _ => Returns::Never,
            };
            (
                acl_key(pattern, rule),
                Remote {
                    value,
                    creation,
                    returns,
                },
            )
        });
        self.merge(ACL, here, there.collect());
    }

    /// The fences of deleted topics that the source still has. Forgets the others.
    fn former_fences(&mut self, acls: &[AclCreation]) -> Vec<AclCreation> {
        let image = self.image;
        let mirror = self.mirror;
        let fences = image
            .mirrors
            .ledger(&mirror.name)
            .filter_map(|it| it.0.strip_prefix(FORMER_FENCE));
        let (present, gone): (Vec<_>, Vec<_>) = fences.map(fence).partition(|it| acls.contains(it));
        for it in gone {
            self.write(
                format!("{FORMER_FENCE}{}", it.resource_name),
                None,
                Vec::new(),
            );
        }
        present
    }

    fn quotas(&mut self, quotas: &[EntryData]) {
        let mut here = BTreeMap::new();
        let mut there = BTreeMap::new();
        for (entity, limits) in self.image.quotas.iter() {
            let parts = entity.to_parts();
            for (kind, limit) in limits {
                let fate = if self.excludes_user(&parts) {
                    EntryChange::Stays
                } else if self.promoted.is_empty() {
                    EntryChange::Deleted(Box::new(entity.record(*kind, None).into()))
                } else {
                    EntryChange::Outlives
                };
                let value = limit.to_string();
                // The ledger does not tell whether its value is still the common one.
                let is_needed = true;
                here.insert(
                    quota_key(&parts, kind.key()),
                    Local {
                        value,
                        fate,
                        is_needed,
                    },
                );
            }
        }
        for entry in quotas {
            let parts = parts_of(entry);
            for quota in &entry.values {
                let alteration = QuotaAlteration {
                    entity: parts.clone(),
                    ops: vec![OpData {
                        key: quota.key.clone(),
                        value: quota.value,
                        remove: false,
                    }],
                };
                let creation = alter_quotas(self.image, &[alteration]).pop();
                let creation = creation.filter(|_| !self.excludes_user(&parts));
                let value = quota.value.0.to_string();
                let returns = Returns::Never;
                there.insert(
                    quota_key(&parts, &quota.key),
                    Remote {
                        value,
                        creation,
                        returns,
                    },
                );
            }
        }
        self.merge(QUOTA, here, there);
    }

    fn merge(
        &mut self,
        prefix: &str,
        mut here: BTreeMap<String, Local>,
        there: BTreeMap<String, Remote>,
    ) {
        let image = self.image;
        let mirror = self.mirror;
        let ledger = || image.mirrors.ledger(&mirror.name);
        let own = ledger().filter_map(|it| it.0.strip_prefix(OWN));
        let mut own: BTreeSet<_> = own.filter(|it| it.starts_with(prefix)).collect();
        let mut ledger: BTreeMap<_, _> = ledger().filter(|it| it.0.starts_with(prefix)).collect();
        for (key, remote) in there {
            let value = remote.value;
            let creation = remote.creation;
            let copied = ledger.remove(key.as_str());
            let is_own = own.remove(key.as_str());
            let Some(creation) = creation else {
                continue;
            };
            let local = here.get(&key).map(|it| it.value.as_str());
            let is_deleted_own = copied.is_none() && is_own;
            let is_kept = match remote.returns {
                Returns::Never => is_deleted_own || local != copied,
                Returns::UnlessOwn => is_deleted_own,
                Returns::Always => false,
            };
            match creation {
                _ if local == Some(value.as_str()) => {
                    if copied == local || KEY_BYTES_MAX < key.len() + OWN.len() {
                        continue;
                    }
                    if self.is_shared {
                        self.write(key, Some(value), Vec::new());
                    } else if !is_own && copied.is_none() {
                        self.write(format!("{OWN}{key}"), Some(String::new()), Vec::new());
                    }
                }
                _ if is_kept => self.merged.kept += 1,
                Ok(_) if KEY_BYTES_MAX < key.len() => {
                    let message = format!("The names of the {key:.100} are too long.");
                    self.merged
                        .refused
                        .push(Refusal::new(ErrorCode::InvalidRequest, message));
                }
                Ok(records) => self.write(key, Some(value), records),
                Err(refusal) => self.merged.refused.push(refusal),
            }
        }
        for key in own.into_iter().rev() {
            let local = here.get(key).filter(|_| !ledger.contains_key(key));
            let records = match local.map(|it| (&it.fate, it.is_needed)) {
                Some((EntryChange::Deleted(deletion), false)) => vec![(**deletion).clone()],
                Some((EntryChange::Deleted(_) | EntryChange::Outlives, _)) => {
                    self.merged.outliving += 1;
                    continue;
                }
                Some((EntryChange::Stays, _)) => continue,
                None => Vec::new(),
            };
            self.write(format!("{OWN}{key}"), None, records);
        }
        for (key, copied) in ledger.into_iter().rev() {
            let unchanged = here.remove(key).filter(|it| it.value == copied);
            match unchanged.map(|it| it.fate) {
                Some(EntryChange::Stays) => {}
                Some(EntryChange::Outlives) => self.merged.outliving += 1,
                Some(EntryChange::Deleted(deletion)) => {
                    self.write(key.to_owned(), None, vec![*deletion]);
                }
                None => self.write(key.to_owned(), None, Vec::new()),
            }
        }
    }

    fn write(&mut self, key: String, value: Option<String>, records: Vec<Record>) {
        if self.merged.records.len() < RECORDS_MAX {
            let mirror = self.mirror.name.clone();
            self.merged.records.extend(records);
            self.merged
                .records
                .push(MirrorLedgerRecord { mirror, key, value }.into());
        }
    }

    /// An ACL that names a topic follows the source as long as that topic does, or may yet do so.
    fn covers(&self, pattern: &ResourcePattern, rule: &AccessRule) -> bool {
        let is_followed = if !names_topic(pattern) {
            self.follows_general
        } else if self.image.topic(&pattern.name).is_some() {
            self.copies.contains(&*pattern.name)
        } else {
            self.follows_general
                && (self.is_shared || !self.mirror.has_retired(&pattern.name, Uuid::nil()))
        };
        is_followed && !self.excludes(&rule.principal)
    }

    fn excludes_user(&self, entity: &[EntityData]) -> bool {
        principal_of(entity).is_some_and(|it| self.excludes(&it))
    }

    fn excludes(&self, principal: &str) -> bool {
        self.mirror
            .settings
            .excluded_principals
            .iter()
            .any(|it| it == principal)
    }
}

/// Whether clients of these topics may need an ACL with `pattern`. An ACL that names one topic
/// follows that topic instead.
fn may_serve(pattern: &ResourcePattern, topics: &BTreeSet<&str>) -> bool {
    if pattern.resource_type == ResourceType::Topic.number() && pattern.pattern_type != LITERAL {
        let next = topics.range(&*pattern.name..).next();
        return next.is_some_and(|it| it.starts_with(&*pattern.name));
    }
    !names_topic(pattern) && !topics.is_empty()
}

/// The entity of a quota, with its parts in our order.
fn parts_of(entry: &EntryData) -> Vec<EntityData> {
    let entity = QuotaEntity::from_parts(&entry.entity);
    entity.map_or_else(|_| entry.entity.clone(), |it| it.to_parts())
}

fn binding(acl: &AclCreation) -> Binding {
    let pattern = ResourcePattern {
        resource_type: acl.resource_type,
        pattern_type: acl.resource_pattern_type,
        name: acl.resource_name.as_str().into(),
    };
    let rule = AccessRule {
        principal: acl.principal.as_str().into(),
        host: acl.host.as_str().into(),
        operation: acl.operation,
        permission: acl.permission_type,
    };
    (pattern, rule)
}
