//! Tells the broker its optimization level, for its log. No `cfg` has it.

fn main() -> Result<(), std::env::VarError> {
    let level = std::env::var("OPT_LEVEL")?;
    println!("cargo::rustc-env=ODRADEK_OPT_LEVEL={level}");
    println!("cargo::rerun-if-changed=build.rs");
    Ok(())
}
