//! `--entity-name` and `--entity-default`, in the order of the command line: the first belongs to
//! the first `--entity-type`, and the second to the second. clap's derive loses that order.

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

const NAME: &str = "entity-name";
const DEFAULT: &str = "entity-default";

/// The names; `None` for the default.
#[derive(Debug, Default)]
pub(super) struct Names(pub(super) Vec<Option<String>>);

impl Args for Names {
    fn augment_args(command: Command) -> Command {
        let option = |name: &'static str| Arg::new(name).long(name).action(ArgAction::Append);
        let name = option(NAME)
            .value_name("NAME")
            .help("The name, id or address of the entity");
        let default = option(DEFAULT)
            .num_args(0)
            .default_missing_value("")
            .help("The defaults for all brokers, users, clients or IP addresses");
        command.arg(name).arg(default)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Names {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let places = |option: &str| matches.indices_of(option).into_iter().flatten();
        let names = matches.get_many::<String>(NAME).into_iter().flatten();
        let mut all: Vec<_> = places(NAME).zip(names.cloned().map(Some)).collect();
        all.extend(places(DEFAULT).map(|place| (place, None)));
        all.sort_unstable();
        Ok(Self(all.into_iter().map(|(_, name)| name).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
