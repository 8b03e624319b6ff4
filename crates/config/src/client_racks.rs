//! Finds the rack of a client whose requests have none: from its client id, or from its address
//! and `client.rack.subnets`.
//!
//! A client can claim any rack, so the result is only good for metrics.

use std::{cmp::Reverse, net::IpAddr};

use odradek_metadata::authorization::{address_range, is_from};

use crate::{problem::Problem, settings::Settings};

const KEY: &str = "client.rack.subnets";

/// Our own name in a client id, and those of WarpStream, Inkless and AutoMQ.
const NAMES: [&str; 5] = ["rack", "ws_az", "warpstream_az", "diskless_az", "automq_az"];

/// The subnets of `client.rack.subnets`, the longest prefix first.
#[derive(Debug, Clone, Default)]
pub struct ClientRacks(Vec<Subnet>);

#[derive(Debug, Clone)]
struct Subnet {
    rack: String,
    cidr: String,
    prefix_bits: u32,
}

impl ClientRacks {
    /// Empty if there is a [`problem`].
    pub(super) fn new(settings: &Settings) -> Self {
        Self::parse(settings.list(KEY)).unwrap_or_default()
    }

    fn parse<'a>(entries: impl Iterator<Item = &'a str>) -> Result<Self, String> {
        let mut subnets = Vec::<Subnet>::new();
        // An entry is named by its number, because its text may come from a config provider.
        for (entry, number) in entries.zip(1_usize..) {
            let (rack, cidr) = entry.rsplit_once('=').unwrap_or_default();
            let rack = rack.trim();
            let cidr = cidr.trim();
            if rack.is_empty() || rack.contains('=') {
                return Err(format!("entry {number} is not RACK=CIDR"));
            }
            let Some((network, prefix_bits)) = address_range(cidr) else {
                return Err(format!("entry {number} has no valid CIDR range"));
            };
            let is_same = |it: &Subnet| it.prefix_bits == prefix_bits && is_from(&it.cidr, network);
            if subnets.iter().any(|it| it.rack != rack && is_same(it)) {
                return Err(format!("entry {number} repeats the range of another rack"));
            }
            subnets.push(Subnet {
                rack: rack.to_owned(),
                cidr: cidr.to_owned(),
                prefix_bits,
            });
        }
        subnets.sort_by_key(|it| Reverse(it.prefix_bits));
        Ok(Self(subnets))
    }

    /// The client id comes before the address. This parses text, so keep the result.
    pub fn rack_of<'a>(&'a self, client_id: &'a str, address: IpAddr) -> Option<&'a str> {
        named_in(client_id).or_else(|| {
            let address = address.to_canonical();
            let subnet = self.0.iter().find(|it| is_from(&it.cidr, address))?;
            Some(subnet.rack.as_str())
        })
    }
}

/// The first invalid entry.
pub(super) fn problem(settings: &Settings) -> Option<Problem> {
    let what = ClientRacks::parse(settings.list(KEY)).err()?;
    let remedy = "write each range once, as in zone-a=10.0.0.0/20,zone-b=2001:db8:b::/48";
    Some(settings.problem(KEY, what, remedy))
}

fn named_in(client_id: &str) -> Option<&str> {
    // Kafka Streams appends the name of a thread to the configured id.
    let configured = client_id.split("-StreamThread-").next()?;
    configured.split([',', '&', ' ']).find_map(|part| {
        let (name, rack) = part.split_once('=')?;
        (NAMES.contains(&name) && !rack.is_empty()).then_some(rack)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_id_names_a_rack_only_in_a_part_of_its_own() {
        for id in [
            "rack=eu-1a",
            "shop, rack=eu-1a,x=y",
            "shop,rack=eu-1a-StreamThread-1-producer",
            "shop,ws_az=eu-1a",
            "warpstream_az=eu-1a",
            "shop,diskless_az=eu-1a",
            "automq_type=producer&automq_az=eu-1a&shop",
        ] {
            assert_eq!(named_in(id), Some("eu-1a"), "{id}");
        }
        assert_eq!(["", "rack", "rack=", "track=a"].map(named_in), [None; 4]);
    }

    #[test]
    fn the_client_id_wins_and_then_the_longest_prefix() {
        let entries = ["a=10.0.0.0/8", "b = 10.1.0.0/16", "a=2001:db8::/32"];
        let racks = ClientRacks::parse(entries.into_iter()).unwrap();
        for (id, address, rack) in [
            ("", "10.2.0.1", Some("a")),
            ("", "10.1.255.255", Some("b")),
            ("", "::ffff:10.1.0.1", Some("b")),
            ("", "2001:db8::1", Some("a")),
            ("", "2001:db9::1", None),
            ("", "192.0.2.1", None),
            ("rack=c", "10.1.0.1", Some("c")),
        ] {
            assert_eq!(racks.rack_of(id, address.parse().unwrap()), rack);
        }
    }
}
