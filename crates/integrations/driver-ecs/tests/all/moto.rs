//! The wire format, checked by moto and by the model of the API that comes with botocore.

use model::Ending;
use proto::job::{Container, Ecs, Limits};
use task_driver::{Driver, Job, Pruning, Status};
use testkit::moto::Moto;

use crate::support::client;

const SETUP: &str = "
ec2 = client('ec2')
vpc = ec2.create_vpc(CidrBlock='10.0.0.0/16')['Vpc']['VpcId']
ec2.modify_vpc_attribute(VpcId=vpc, EnableDnsHostnames={'Value': True})
print(ec2.create_subnet(VpcId=vpc, CidrBlock='10.0.0.0/24')['Subnet']['SubnetId'])
print(ec2.create_security_group(VpcId=vpc, GroupName='a', Description='a')['GroupId'])
client('ecs').create_cluster(clusterName='batch')
client('logs').create_log_group(logGroupName='/windlass')";

/// Writes the output of each task as its log driver would, and prints what botocore has understood.
const RUN: &str = "
import time
ecs, logs = client('ecs'), client('logs')
for task in ecs.describe_tasks(cluster='batch', tasks=ecs.list_tasks(cluster='batch')['taskArns'])['tasks']:
    whole = ecs.describe_task_definition(taskDefinition=task['taskDefinitionArn'])['taskDefinition']
    own, given = whole['containerDefinitions'][0], task['overrides']['containerOverrides'][0]
    options = own['logConfiguration']['options']
    stream = dict(logGroupName=options['awslogs-group'],
        logStreamName='/'.join([options['awslogs-stream-prefix'], own['name'], task['taskArn'].split('/')[-1]]))
    logs.create_log_stream(**stream)
    logs.put_log_events(**stream, logEvents=[dict(timestamp=int(time.time() * 1000), message=m) for m in 'aä'])
    print(task['startedBy'], task.get('launchType') or task['capacityProviderName'], whole['cpu'], whole['memory'],
        *[own[key] for key in 'image entryPoint user workingDirectory memory stopTimeout linuxParameters'.split()],
        given['command'], given['environment'])";

#[tokio::test(flavor = "multi_thread")]
async fn moto_understands_each_request_and_is_understood() {
    let moto = Moto::start();
    let missing = client(&moto.url, 1, |_| ()).check().await.unwrap_err().to_string();
    assert!(missing.contains("ClusterNotFoundException"), "{missing}");
    let ids = moto.boto(SETUP);
    let (subnet, group) = ids.trim().split_once('\n').unwrap();
    let with = |launch_type: &str, log_group: &str| {
        client(&moto.url, 1, |ecs: &mut Ecs| {
            (ecs.subnets, ecs.security_groups) = (vec![subnet.into()], vec![group.into()]);
            (ecs.launch_type, ecs.log_group, ecs.public_ip) =
                (launch_type.into(), log_group.into(), true);
        })
    };
    assert!(
        with("", "other")
            .check()
            .await
            .unwrap_err()
            .to_string()
            .contains("aws logs create-log-group")
    );
    with("", "").check().await.unwrap();
    let job = |id: &str| {
        let mut job = Job::new(id.into(), vec!["echo".into(), "a b".into()]);
        job.environment.insert("A".into(), "ä".into());
        job.limits =
            Some(Limits { memory_bytes: 3 << 30, cpu_milli: 500, ..Default::default() }.into());
        let (image, user, entrypoint) = ("busybox".into(), "1:2".into(), Some(String::new()));
        job.container = Some(Container { image, user, entrypoint, ..Default::default() }.into());
        job.cwd = "/srv".into();
        job
    };
    for (id, launch_type) in [("a", "fargate"), ("b", "fargate-spot")] {
        assert_eq!(with(launch_type, "").start(&job(id)).await.unwrap(), None);
    }
    let rest = "512 3072 busybox ['echo'] 1:2 /srv 3072 30 {'initProcessEnabled': True} ['a b'] [{'name': 'A', 'value': 'ä'}]";
    assert_eq!(
        moto.boto(RUN),
        format!("windlass-1-a FARGATE {rest}\nwindlass-1-b FARGATE_SPOT {rest}\n")
    );

    // Another driver has to find them. moto ends a task when it has described it four times.
    let driver = with("", "");
    let prune =
        Pruning { wanted: Box::pin(async { Ok(["a".to_owned()].into()) }), is_thorough: true };
    driver.prune(prune).await.unwrap();
    for (id, was_killed) in [("a", false), ("b", true)] {
        let end = loop {
            match driver.status(&job(id)).await.unwrap() {
                Status::Stopped(end) => break end,
                status => assert!(matches!(status, Status::Queued | Status::Running), "{status:?}"),
            }
        };
        assert_eq!((end.ending, end.was_killed), (Ending::Exited { code: 0 }, Some(was_killed)));
        for (offset, rest) in [(0, "a\nä\n"), (2, "ä\n"), (5, "")] {
            assert_eq!(
                driver.log(id, Some(&end.remote.id), offset).await.unwrap(),
                rest.as_bytes()
            );
        }
    }
}
