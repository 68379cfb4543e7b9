//! The actions of the mock, with the limits that the documentation gives for them.

use serde_json::{Value, json};
use tempfile::TempDir;

use super::task::Task;
use crate::command::text;

const PAGE_TASKS_MAX: usize = 100;
/// Small, so that tests have many pages.
const PAGE_EVENTS_MAX: usize = 1000;

/// The body of a success, or of an error.
pub(super) type Answer = Result<Value, Value>;

pub(super) struct Service {
    pub(super) tasks: Vec<Task>,
    definitions: Vec<Value>,
    lags: bool,
    dir: TempDir,
}

pub(super) fn refusal(code: &str, message: &str) -> Value {
    json!({ "__type": code, "message": message })
}

fn require(holds: bool, message: &str) -> Result<(), Value> {
    holds.then_some(()).ok_or_else(|| refusal("InvalidParameterException", message))
}

impl Service {
    pub(super) fn new() -> Service {
        let dir = tempfile::tempdir().unwrap();
        Service { tasks: Vec::new(), definitions: Vec::new(), lags: false, dir }
    }

    pub(super) fn advance(&mut self) {
        self.tasks.iter_mut().for_each(Task::advance);
    }

    pub(super) fn lag(&mut self, lags: bool) {
        self.lags = lags;
        self.tasks.iter_mut().for_each(|task| task.is_visible |= !lags && !task.is_forgotten);
    }

    pub(super) fn forget(&mut self) {
        for task in self.tasks.iter_mut().filter(|task| task.has_stopped) {
            (task.is_forgotten, task.is_visible) = (true, false);
        }
    }

    pub(super) fn call(&mut self, action: &str, request: &Value) -> Answer {
        if request.get("cluster").is_some_and(|cluster| cluster != "batch") {
            return Err(refusal("ClusterNotFoundException", "Cluster not found."));
        }
        if request.get("logGroupName").is_some_and(|group| group != "/windlass") {
            return Err(refusal("ResourceNotFoundException", "The log group does not exist."));
        }
        match action {
            "RegisterTaskDefinition" => {
                self.definitions.push(request.clone());
                let arn =
                    format!("{}:{}", request["family"].as_str().unwrap(), self.definitions.len());
                Ok(json!({ "taskDefinition": { "taskDefinitionArn": arn } }))
            }
            "RunTask" => self.run(request),
            "DescribeTasks" => self.describe(request),
            "ListTasks" => self.list(request),
            "StopTask" => {
                let is_meant = |task: &&mut Task| task.is_visible && request["task"] == task.arn;
                let missing = || refusal("InvalidParameterException", "The task was not found.");
                let task = self.tasks.iter_mut().find(is_meant).ok_or_else(missing)?;
                task.stop(
                    "UserInitiated",
                    request["reason"].as_str().unwrap_or("Task stopped by user"),
                );
                Ok(json!({ "task": task.describe() }))
            }
            "DescribeLogStreams" => Ok(json!({ "logStreams": [] })),
            "GetLogEvents" => self.events(request),
            _ => Err(refusal("UnknownOperationException", action)),
        }
    }

    fn run(&mut self, request: &Value) -> Answer {
        let length = |field: &str| request[field].as_str().map_or(0, str::len);
        require(length("clientToken") <= 64 && length("startedBy") <= 128, "Too long.")?;
        require(request["overrides"].to_string().chars().count() <= 8192, "Overrides too long.")?;
        let token = request.get("clientToken");
        let has_token = |task: &&Task| {
            !task.is_forgotten && token.is_some() && task.request.get("clientToken") == token
        };
        let task = match self.tasks.iter().find(has_token) {
            Some(task) if task.request == *request => task,
            Some(task) => {
                return Err(json!({ "__type": "ConflictException", "resourceIds": [task.arn] }));
            }
            None => {
                let (_, revision) =
                    request["taskDefinition"].as_str().unwrap().rsplit_once(':').unwrap();
                let definition = &self.definitions[revision.parse::<usize>().unwrap() - 1];
                let mut task = Task::start(self.tasks.len(), request, definition, self.dir.path());
                task.is_visible = !self.lags;
                self.tasks.push(task);
                self.tasks.last().unwrap()
            }
        };
        let task = json!({
            "taskArn": task.arn, "startedBy": request["startedBy"],
            "lastStatus": "PROVISIONING", "desiredStatus": "RUNNING",
        });
        Ok(json!({ "tasks": [task], "failures": [] }))
    }

    fn describe(&self, request: &Value) -> Answer {
        let arns = request["tasks"].as_array().unwrap();
        require((1..=PAGE_TASKS_MAX).contains(&arns.len()), "Expected 1 to 100 tasks.")?;
        let (mut tasks, mut failures) = (Vec::new(), Vec::new());
        for arn in arns {
            let number =
                usize::from_str_radix(arn.as_str().unwrap().rsplit('/').next().unwrap(), 16);
            match self.tasks.get(number.unwrap()).filter(|task| task.is_visible) {
                Some(task) => tasks.push(task.describe()),
                None => failures.push(json!({ "arn": arn, "reason": "MISSING" })),
            }
        }
        Ok(json!({ "tasks": tasks, "failures": failures }))
    }

    fn list(&self, request: &Value) -> Answer {
        require(request.get("startedBy").is_none(), "The mock filters only by family and status.")?;
        let desired = request["desiredStatus"].as_str().unwrap_or("RUNNING");
        let first = request["nextToken"].as_str().map_or(0, |token| token.parse().unwrap());
        let mut listed = self.tasks.iter().enumerate().skip(first).filter(|(_, task)| {
            let is_of_family =
                request.get("family").is_none_or(|it| *it == task.definition["family"]);
            task.is_visible && task.desired_status() == desired && is_of_family
        });
        let arns: Vec<_> =
            listed.by_ref().take(PAGE_TASKS_MAX).map(|(_, task)| &task.arn).collect();
        Ok(json!({ "taskArns": arns, "nextToken": listed.next().map(|(at, _)| at.to_string()) }))
    }

    /// The first page is empty, as any may be.
    fn events(&self, request: &Value) -> Answer {
        require(request["startFromHead"] == true, "The mock reads only forwards.")?;
        let has_stream = |task: &&Task| {
            let (container, id) = (task.container(), task.arn.rsplit('/').next().unwrap());
            let prefix = container["logConfiguration"]["options"]["awslogs-stream-prefix"].as_str();
            let name = container["name"].as_str().unwrap();
            request["logStreamName"] == format!("{}/{name}/{id}", prefix.unwrap())
        };
        let missing = || refusal("ResourceNotFoundException", "The log stream does not exist.");
        let task = self.tasks.iter().find(has_stream).ok_or_else(missing)?;
        let log = text(&std::fs::read(&task.log).map_err(|_| missing())?);
        let Some(token) = request["nextToken"].as_str() else {
            return Ok(json!({ "events": [], "nextForwardToken": "0" }));
        };
        let first: usize = token.parse().unwrap();
        let lines =
            log.split_inclusive('\n').filter(|line| task.has_stopped || line.ends_with('\n'));
        let lines = lines.map(|line| line.trim_end_matches('\n')).filter(|line| !line.is_empty());
        let events: Vec<_> = lines
            .skip(first)
            .take(PAGE_EVENTS_MAX)
            .map(|line| json!({ "message": line }))
            .collect();
        Ok(json!({ "nextForwardToken": (first + events.len()).to_string(), "events": events }))
    }
}
