//! Imported jobs whose containers get files, run by a real engine.

use super::engine::Engine;
use super::*;
use crate::node::Home;

const MANIFESTS: &str = "\
{kind: ConfigMap, metadata: {name: c}, data: {greet: \"#!/bin/sh\\necho $WORD$END\\n\", WORD: hello}}
---
kind: CronJob
metadata: {name: pod}
spec:
  schedule: 7 3 29 2 *
  jobTemplate: {spec: {backoffLimit: 0, template: {spec: {
    securityContext: {runAsUser: 700},
    volumes: [
      {name: code, configMap: {name: c, defaultMode: 0755}},
      {name: shared, emptyDir: {}},
      {name: kept, persistentVolumeClaim: {claimName: kept}}],
    initContainers: [
      {name: first, image: 'tool:latest', imagePullPolicy: Never,
       envFrom: [{configMapRef: {name: c}}, {secretRef: {name: s}}],
       command: [sh, -c, 'mkdir /out/sub && /code/greet > /out/sub/said'],
       volumeMounts: [{name: code, mountPath: /code}, {name: shared, mountPath: /out}]},
      {name: second, image: tool, imagePullPolicy: Never, securityContext: {runAsUser: 0},
       command: [sh, -c, 'pwd >> /kept/runs'], volumeMounts: [{name: kept, mountPath: /kept}]}],
    containers: [
      {image: tool, imagePullPolicy: Never,
       command: [sh, -c, 'id -u >> /in/said && touch /in/more && cat /in/said /kept/runs /word'],
       volumeMounts: [{name: shared, mountPath: /in, subPath: sub}, {name: kept, mountPath: /kept},
                      {name: code, mountPath: /word, subPath: WORD}]}]}}}}
";

#[test]
fn a_cron_job_has_its_config_map_its_claim_and_what_its_init_containers_left() {
    let engine = Engine::start(&[]);
    let node = engine.node(Home::new(), &[]);
    write(&node, "pod.yaml", MANIFESTS);
    let import = ["import", "kubernetes", "pod.yaml", "--ignore", "claims.kept"];
    refused(node.windlass(&import), "--secret-keys s=KEY,KEY");
    write(&node, "end", "!");
    let mut set = node.command(&["secret", "set", "s.END", "--no-mask"]);
    let end = fs::File::open(node.home().path().join("end")).unwrap();
    assert!(set.stdin(end).output().unwrap().status.success());
    for (outcome, runs) in [("registered as version 1", "/\n"), ("unchanged", "/\n/\n")] {
        let said = done(node.windlass(&import));
        assert!(said.contains("`pod` is pinned to") && said.contains(outcome), "{said}");
        done(node.windlass(&["run", "pod"]));
        let printed = done(node.windlass(&["logs", "last/main"]));
        assert_eq!(printed.replace("[main] ", "").trim_end(), format!("hello!\n700\n{runs}hello"));
    }
}
