name: toolchains
description: Installs the toolchains of the test clients. The runners come with older versions.

runs:
  using: composite
  steps:
    - uses: actions/setup-go@44694675825211faa026b3c33043df3e48a5fa00 # v6.0.0
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-java@dded0888837ed1f317902acf8a20df0ad188d165 # v5.0.0
      with:
        distribution: temurin
        java-version: "25"
    - uses: actions/setup-node@a0853c24544627f65ddf259abe73b1d18a591444 # v5.0.0
      with:
        node-version: "26"
    - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
      with:
        python-version-file: .python-version
    - name: Install Maven
      shell: bash
      run: |
        version=3.10.3
        mvn --quiet --batch-mode --strict-checksums dependency:copy \
          "-Dartifact=org.apache.maven:apache-maven:$version:tar.gz:bin" "-DoutputDirectory=$RUNNER_TEMP"
        tar --extract --file "$RUNNER_TEMP/apache-maven-$version-bin.tar.gz" --directory "$RUNNER_TEMP"
        echo "$RUNNER_TEMP/apache-maven-$version/bin" >>"$GITHUB_PATH"
