//! Kafka's numbers and names in ACLs: operations, resource types and pattern types.

/// Matches every type, operation, permission or pattern type in a filter.
pub const ANY: i8 = 1;

/// In a filter: every rule that applies to the name, whatever its pattern type.
pub const MATCH: i8 = 2;

/// The pattern type of an exact name.
pub const LITERAL: i8 = 3;

/// The pattern type of a name prefix.
pub const PREFIXED: i8 = 4;

/// A rule that denies.
pub const DENY: i8 = 2;

/// A rule that allows.
pub const ALLOW: i8 = 3;

/// In a rule: every operation.
pub const EVERY_OPERATION: i8 = 2;

/// The literal name that stands for all names.
pub const EVERY_NAME: &str = "*";

/// The only valid name of the cluster resource.
pub const CLUSTER_NAME: &str = "kafka-cluster";

macro_rules! numbered {
    ($(#[$meta:meta])* $name:ident { $($variant:ident = $number:literal, $text:literal;)* }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(i8)]
        pub enum $name {
            $( #[doc = concat!("Kafka's ", $text, ".")] $variant = $number, )*
        }

        impl $name {
            /// All variants.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Kafka's number.
            pub const fn number(self) -> i8 {
                self as i8
            }

            /// The variant with this number.
            pub fn from_number(number: i8) -> Option<Self> {
                Self::ALL.iter().copied().find(|it| it.number() == number)
            }

            /// Kafka's name.
            pub const fn name(self) -> &'static str {
                match self {
                    $( Self::$variant => $text, )*
                }
            }
        }
    };
}

numbered! {
    /// An operation that ACLs allow or deny.
    Operation {
        Read = 3, "READ";
        Write = 4, "WRITE";
        Create = 5, "CREATE";
        Delete = 6, "DELETE";
        Alter = 7, "ALTER";
        Describe = 8, "DESCRIBE";
        ClusterAction = 9, "CLUSTER_ACTION";
        DescribeConfigs = 10, "DESCRIBE_CONFIGS";
        AlterConfigs = 11, "ALTER_CONFIGS";
        IdempotentWrite = 12, "IDEMPOTENT_WRITE";
        CreateTokens = 13, "CREATE_TOKENS";
        DescribeTokens = 14, "DESCRIBE_TOKENS";
        TwoPhaseCommit = 15, "TWO_PHASE_COMMIT";
    }
}

numbered! {
    /// The type of resource that an ACL applies to.
    ResourceType {
        Topic = 2, "TOPIC";
        Group = 3, "GROUP";
        Cluster = 4, "CLUSTER";
        TransactionalId = 5, "TRANSACTIONAL_ID";
        DelegationToken = 6, "DELEGATION_TOKEN";
        User = 7, "USER";
    }
}

impl ResourceType {
    /// The operations on a resource of this type.
    pub const fn operations(self) -> &'static [Operation] {
        use Operation::{
            Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe,
            DescribeConfigs, DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
        };
        match self {
            Self::Topic => &[
                Read,
                Write,
                Create,
                Delete,
                Alter,
                Describe,
                DescribeConfigs,
                AlterConfigs,
            ],
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
        }
    }
}
