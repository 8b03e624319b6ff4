//! The console with a public URL, and the requests that a proxy passes on. `tests/browser` has a
//! real nginx.

use super::{PASSWORD, protected, visitor::Visitor};

#[test]
fn a_public_url_admits_its_own_origin_and_one_user_cannot_lock_out_another() {
    let broker = protected()
        .set("console.public.url", "https://Tools.test:443")
        .start();
    let mut tunnel = Visitor::new(&broker);
    let mut public = tunnel.with(|it| {
        it.host = "tools.test".to_owned();
        it.origin = "https://tools.test".to_owned();
    });
    for origin in [
        "http://tools.test",
        "https://tools.test:8443",
        "https://other.test",
        "",
    ] {
        let mut foreign = public.with(|it| it.origin = origin.to_owned());
        foreign
            .log_in("admin", PASSWORD)
            .expect(403)
            .shows("Open it as");
    }
    public
        .with(|it| it.host = "other.test".to_owned())
        .get("/")
        .expect(421);

    for _ in 0..10 {
        public.log_in("alice", "wrong").expect(401);
    }
    public.log_in("alice", PASSWORD).expect(429);
    let login = public.log_in("admin", PASSWORD).expect(303);
    assert!(login.header("set-cookie").ends_with("; Secure"));
    public.get("/topics").expect(200);
    tunnel.log_in("admin", PASSWORD).expect(303);
}
