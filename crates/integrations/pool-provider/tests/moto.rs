//! The wire format of the provider for EC2, against moto.

#![allow(clippy::unwrap_used)]

use model::ClusterId;
use model::pool::{CallError, Listed, ListedState, machine_id};
use pool_provider::Provider;
use proto::job::{Label, Pool, ProviderEc2, SecretRef, pool};
use testkit::moto::{Moto, REGION};

const PREPARE: &str = "
ec2 = client('ec2')
data = {'ImageId': ec2.describe_images()['Images'][0]['ImageId'], 'InstanceType': 't3.micro'}
template = ec2.create_launch_template(LaunchTemplateName='workers', LaunchTemplateData=data)
print(template['LaunchTemplate']['LaunchTemplateId'], ec2.describe_subnets()['Subnets'][1]['SubnetId'])
";
const DESCRIBE: &str = "
import base64
ec2 = client('ec2')
one = ec2.describe_instances(InstanceIds=['ID'])['Reservations'][0]['Instances'][0]
tags = {tag['Key']: tag['Value'] for tag in one['Tags']}
data = ec2.describe_instance_attribute(InstanceId='ID', Attribute='userData')['UserData']['Value']
print(one['InstanceType'], one['SubnetId'], one['InstanceLifecycle'], one['ClientToken'], tags['Name'], tags['team'])
print(base64.b64decode(data).decode())
";

#[tokio::test]
async fn instances_are_started_found_by_their_tags_and_terminated() {
    let moto = Moto::start();
    let prepared = moto.boto(PREPARE);
    let (template_id, subnet) = prepared.trim().split_once(' ').unwrap();
    let provider = |cluster: u8, name: &str, template: &str| {
        let ec2 = ProviderEc2 {
            region: REGION.into(),
            launch_template: template.into(),
            instance_type: "c5.large".into(),
            subnets: vec![subnet.into()],
            spot: true,
            tags: vec![Label { key: "team".into(), value: "a&b=<c>+".into() }],
            secret: Some(SecretRef::default()),
            machine_role: false,
            endpoint: moto.url.clone(),
        };
        let pool =
            Pool { name: name.into(), provider: Some(pool::Provider::Ec2(ec2)), ..Pool::default() };
        Provider::new(ClusterId::from_bytes(&[cluster; 16]).unwrap(), &pool, Some("test:test"))
            .unwrap()
    };
    let (own, id) = (provider(1, "p", "workers:1"), machine_id("p", 1, 0));
    own.check().await.unwrap();
    assert_eq!(own.list().await.unwrap(), [], "a dry run starts nothing");

    let instance = own.start(&id, "echo 'é + &'\n").await.unwrap();
    let described = moto.boto(&DESCRIBE.replace("'ID'", &format!("'{instance}'")));
    let expected = format!("c5.large {subnet} spot {id} {id} a&b=<c>+\n#!/bin/sh\n");
    assert!(
        described.starts_with(&expected)
            && described.contains("Delegate=yes")
            && described.contains("echo 'é + &'\n"),
        "{described}"
    );

    let others = [
        (provider(2, "p", template_id), &id),
        (provider(1, "q", "workers"), &machine_id("q", 1, 0)),
    ];
    for (other, id) in &others {
        other.start(id, "").await.unwrap();
    }
    let listed =
        Listed { id: id.clone(), state: ListedState::Running, instance, reason: String::new() };
    assert_eq!(own.list().await.unwrap(), [listed]);
    for _ in 0..2 {
        own.stop(&id).await.unwrap();
    }
    assert_eq!(own.list().await.unwrap(), []);
    for (other, _) in &others {
        assert_eq!(other.list().await.unwrap().len(), 1);
    }
    let refused = provider(1, "p", "none").start(&id, "").await;
    assert!(
        matches!(&refused, Err(CallError::Refused(why)) if why.contains("InvalidLaunchTemplateName")),
        "{refused:?}"
    );
}
