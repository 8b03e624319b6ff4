//! The logins in memory, by their cookies. Pure.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use super::cookie::Cookie;

const IDLE_MAX: Duration = Duration::from_mins(30);
const AGE_MAX: Duration = Duration::from_hours(8);

/// Each session may have a connection to each broker.
const SESSIONS_MAX: usize = 256;

/// One principal cannot push the others out.
const PER_PRINCIPAL_MAX: usize = 16;

pub(crate) struct Sessions<T>(HashMap<Cookie, Session<T>>);

struct Session<T> {
    principal: String,
    person: T,
    began_at: Instant,
    used_at: Instant,
}

impl<T> Sessions<T> {
    pub(crate) fn new() -> Self {
        Self(HashMap::new())
    }

    /// Begins a session. At a limit, it replaces the session that was idle for the longest time.
    pub(crate) fn begin(&mut self, cookie: Cookie, principal: String, person: T, now: Instant) {
        let own = self
            .0
            .values()
            .filter(|it| it.principal == principal)
            .count();
        let is_full = SESSIONS_MAX <= self.0.len();
        let rivals = self.0.iter().filter(|(_, it)| {
            if own < PER_PRINCIPAL_MAX {
                is_full
            } else {
                it.principal == principal
            }
        });
        if let Some((&idlest, _)) = rivals.min_by_key(|(_, it)| it.used_at) {
            self.end(&idlest);
        }
        self.0.insert(
            cookie,
            Session {
                principal,
                person,
                began_at: now,
                used_at: now,
            },
        );
    }

    /// The person of a session. A page that refreshes itself does not count as use.
    pub(crate) fn find(&mut self, cookie: &Cookie, is_use: bool, now: Instant) -> Option<&T> {
        self.expire(now);
        let session = self.0.get_mut(cookie)?;
        if is_use {
            session.used_at = now;
        }
        Some(&session.person)
    }

    pub(crate) fn end(&mut self, cookie: &Cookie) {
        self.0.remove(cookie);
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        self.0
            .retain(|_, it| now < it.used_at + IDLE_MAX && now < it.began_at + AGE_MAX);
    }

    pub(crate) fn persons(&self) -> impl Iterator<Item = &T> {
        self.0.values().map(|it| &it.person)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_ends_after_30_idle_minutes_or_8_hours() {
        for (is_use, end) in [(false, 30), (true, 480)] {
            let mut sessions = Sessions::new();
            let cookie = Cookie::random();
            let start = Instant::now();
            sessions.begin(cookie, "a".into(), (), start);
            let ended = (0..600).find(|minute| {
                sessions
                    .find(&cookie, is_use, start + Duration::from_mins(*minute))
                    .is_none()
            });
            assert_eq!(ended, Some(end));
        }
    }

    #[test]
    fn sessions_are_bounded_and_one_principal_replaces_only_its_own() {
        let mut sessions = Sessions::new();
        let first = Cookie::random();
        let now = Instant::now();
        sessions.begin(first, "first".into(), (), now);
        for _ in 0..300 {
            sessions.begin(Cookie::random(), "busy".into(), (), now);
        }
        assert!(sessions.find(&first, true, now).is_some());
        assert_eq!(sessions.persons().count(), PER_PRINCIPAL_MAX + 1);
        for number in 0..300 {
            sessions.begin(Cookie::random(), number.to_string(), (), now);
        }
        assert_eq!(sessions.persons().count(), SESSIONS_MAX);
    }
}
