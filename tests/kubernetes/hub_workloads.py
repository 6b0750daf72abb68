"""The hub's scenes that leave the nodes alone, so that they can run side by side."""

import time

import told
from lab import api, await_rollout, expect, items, path, run, until
from told import PAGE, TICKET
from workloads import container, fail, http_probe, mend, name_of, ready_pods, template

GRACE = 45
MISSING = "localhost/missing:1"
# On a busy machine an exec takes seconds. That must neither fail a pod, nor add up to keep one ready far
# longer than another.
EXEC = {
    "exec": {"command": ["cat", "/www/healthz"]},
    "periodSeconds": 2,
    "timeoutSeconds": 20,
    "failureThreshold": 1,
}
RECREATE = {"type": "Recreate"}

# Seconds from each verdict to its page and its message.
delays = {}


def deploy(
    name,
    replicas=1,
    strategy=None,
    spec=None,
    kind="deployments",
    annotations=None,
    **of_container,
):
    pod = template(
        name, annotations, containers=[container(**of_container)], **spec or {}
    )
    pod["spec"]["terminationGracePeriodSeconds"] = 2
    body = {"selector": {"matchLabels": {"app": name}}, "template": pod}
    body |= {"replicas": replicas, "strategy": strategy}
    api("POST", path(kind, "shop"), {"metadata": {"name": name}, "spec": body})


def serving(name, replicas=1, **more):
    """Deploys, and waits until the pods have served for long enough to count."""
    deploy(name, replicas, **more)
    pods = ready_pods("shop", name, replicas)
    time.sleep(12)
    return pods


def change(name, **spec):
    api("PATCH", path("deployments", "shop", name), {"spec": spec})


def change_container(name, **fields):
    change(name, template={"spec": {"containers": [{"name": "web", **fields}]}})


def remove(name, kind="deployments"):
    api("DELETE", path(kind, "shop", name), {"propagationPolicy": "Background"})


def program(script):
    return {"command": ["sh", "-c", script], "readinessProbe": None}


def paged(name, *words, chat=None):
    page = told.alert(PAGE, f"{name}.shop", *words)
    expect("the check", page["labels"]["check"], "available")
    delays[name] = told.delays(
        page, told.message(chat or name, f"{name}.shop is down: ", *words)
    )


def ticketed(name, *words):
    told.alert(TICKET, f"{name}.shop", *words)
    told.message(name, *words)


def hub(*arguments):
    exec_in = "kubectl", "--namespace=rollcall", "exec", "deploy/rollcall-hub", "--"
    return run(*exec_in, "/rollcall", *arguments)


def hub_says(arguments, *words):
    """The replica that answers may be the standby, which judges on its own and so a moment later."""

    def lacking():
        said = hub(*arguments.split())
        return None if all(it in said for it in words) else said

    until(f"what {arguments} says without {words}", lacking, None)


def all_fail():
    """three of three pods fail an exec probe: a page that names all three, which ls and incidents show"""
    pods = serving("all-fail", 3, readinessProbe=EXEC)
    for pod in pods:
        fail(pod)
    paged("all-fail", "readiness probe of container web", *map(name_of, pods))
    places = [f"{name_of(it)} on {it['spec']['nodeName']}" for it in pods]
    hub_says("ls --status=critical", "all-fail.shop.deployment", "0/3", *places)
    hub_says("explain all-fail.shop.deployment", "can't open", *places)
    hub_says("incidents", "all-fail.shop")
    for pod in pods:
        mend(pod)


def seen_by_agents():
    """all pods fail an HTTP probe, which the agents see long before kubelet does: one page"""
    pods = serving("seen-by-agents", 2, readinessProbe=http_probe(10))
    for pod in pods:
        fail(pod)
    paged("seen-by-agents", "readiness probe of container web")
    for pod in pods:
        mend(pod)


def one_fails():
    """one of three pods fails: a ticket"""
    pod, *_ = serving("one-fails", 3)
    fail(pod)
    ticketed("one-fails", "2 of 3 pods serve", name_of(pod))
    mend(pod)


def crash_loop():
    """the only pod, without probes, keeps exiting with 3 for five minutes: one page"""
    began = time.time()
    deploy("crash-loop", **program("sleep 5; exit 3"))
    paged("crash-loop", "crash loop", "exit code 3")
    time.sleep(max(0, began + 300 - time.time()))
    found = told.history(told.DIRECT, (PAGE, "crash-loop.shop"))
    expect("its states", [it["status"] for it in found], ["firing"])
    remove("crash-loop")


def out_of_memory():
    """the only pod keeps exceeding its memory limit: a page that says so"""
    limit = {"limits": {"memory": "32Mi"}}
    deploy("out-of-memory", resources=limit, **program("sleep 2; exec tail /dev/zero"))
    paged("out-of-memory", "out of memory, with a limit of 32Mi", "kubectl -n shop")
    remove("out-of-memory")


def last_words():
    """an init container keeps failing, and its log is its termination message: a page that quotes it"""
    init = container("migrate", **program("echo no such table: orders; exit 1"))
    init |= {"terminationMessagePolicy": "FallbackToLogsOnError", "ports": []}
    deploy("last-words", spec={"initContainers": [init]})
    paged("last-words", "init container migrate", "no such table", "-c migrate")
    remove("last-words")


def missing_volume():
    """Recreate with a ConfigMap that does not exist: a page that names it, which only an Event does"""
    serving("missing-volume", strategy=RECREATE)
    spec = {"volumes": [{"name": "site", "configMap": {"name": "absent"}}]}
    mount = {"name": "site", "mountPath": "/site"}
    spec["containers"] = [{"name": "web", "volumeMounts": [mount]}]
    change("missing-volume", template={"spec": spec})
    paged("missing-volume", "a volume cannot be mounted", "'absent' not found")
    remove("missing-volume")


def missing_image():
    """Recreate to a missing image: a page that names the image"""
    serving("missing-image", strategy=RECREATE)
    change_container("missing-image", image=MISSING)
    paged("missing-image", MISSING)
    remove("missing-image")


def bad_rollout():
    """a rolling update to a missing image: a ticket about the new revision"""
    serving("bad-rollout", 2)
    change_container("bad-rollout", image=MISSING)
    ticketed("bad-rollout", MISSING, "only the newest revision")
    change_container("bad-rollout", image=container()["image"])


def slow_start():
    """Recreate with a start of 20 s"""
    serving("slow-start", strategy=RECREATE)
    change_container("slow-start", env=[{"name": "START", "value": "20"}])
    await_rollout("deployment", "shop", "slow-start")


def paused():
    """a rollout that is paused halfway"""
    serving("paused", 2)
    change_container("paused", env=[{"name": "START", "value": "5"}])
    until("a new pod", lambda: len(items("pods", "shop", "app=paused")), 3)
    change("paused", paused=True)
    ready_pods("shop", "paused", 3)


def scaled():
    """scaling from 3 to 0 and back, and deleting"""
    serving("scaled", 3)
    change("scaled", replicas=0)
    until("no pods", lambda: items("pods", "shop", "app=scaled"), [])
    time.sleep(5)
    change("scaled", replicas=3)
    ready_pods("shop", "scaled", 3)
    remove("scaled")


def unschedulable():
    """a new workload that no node takes: a page once its allowance is over"""
    began = time.time()
    deploy("unschedulable", spec={"nodeSelector": {"disk": "none"}})
    paged("unschedulable", "no node takes", "didn't match")
    (first,) = told.chat("unschedulable")
    expect("it has had its allowance", first["at"] - began >= GRACE - 1)
    remove("unschedulable")


def startup_probe():
    """a startup probe that needs 90 of its 120 s"""
    deploy("startup-probe", start=90, startupProbe=http_probe(5, failureThreshold=24))
    time.sleep(80)
    ready_pods("shop", "startup-probe")


def job_spec(script, retries):
    pod = template("job", containers=[container(**program(script))])
    pod["spec"]["restartPolicy"] = "OnFailure" if retries else "Never"
    return {"backoffLimit": retries, "template": pod}


def job_retry():
    """a Job that succeeds at its third attempt"""
    script = "echo >>/www/attempts; [ $(wc -l </www/attempts) = 3 ]"
    body = {"metadata": {"name": "job-retry"}, "spec": job_spec(script, 6)}
    api("POST", path("jobs", "shop"), body)
    job = path("jobs", "shop", "job-retry")
    until("its success", lambda: api("GET", job)["status"].get("succeeded"), 1, 120)


def cron_job():
    """a CronJob fails twice, and then succeeds: one ticket"""
    spec = {"schedule": "* * * * *", "jobTemplate": {"spec": job_spec("exit 7", 0)}}
    body = {"metadata": {"name": "cron-job"}, "spec": spec}
    api("POST", path("cronjobs", "shop"), body)
    ticketed("cron-job", "has failed", "exit code 7")

    # Kubernetes keeps only the last Job that has failed.
    failed = set()

    def failures():
        jobs = (it for it in items("jobs", "shop") if it["status"].get("failed"))
        failed.update(name for name in map(name_of, jobs) if "cron-job" in name)
        return len(failed) >= 2

    until("two failures", failures, seconds=120)
    mended = {"spec": {"jobTemplate": {"spec": job_spec("true", 0)}}}
    api("PATCH", path("cronjobs", "shop", "cron-job"), mended)
    until("its end", lambda: len(told.chat("cron-job")), 2, 150)
    remove("cron-job", "cronjobs")


def within_five_seconds():
    """each workload that is down has been told of within five seconds of its verdict"""
    print(f"seconds to the page and to the message: {delays}")
    expect("pages", bool(delays))
    expect("late ones", [name for name, it in delays.items() if max(it) >= 6], [])


# Those that nobody may be told of come first, so that they are watched for as long as the others take.
SHORT = (
    paused,
    slow_start,
    scaled,
    job_retry,
    missing_image,
    all_fail,
    out_of_memory,
    unschedulable,
)
ALL = (
    crash_loop,
    startup_probe,
    *SHORT,
    last_words,
    missing_volume,
    cron_job,
    bad_rollout,
    one_fails,
    seen_by_agents,
)
