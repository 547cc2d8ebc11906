"""Installs the Helm chart at a real API server. Its controllers create the pods, which no machine runs."""

import json

import pytest
import yaml

from deployment.pods import CHART, render
from harness.processes import run
from harness.programs import ROOT
from harness.waiting import until

TOKEN = "token-of-the-test"


@pytest.fixture
def control_plane(processes, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    (tmp_path / "tokens").write_text(f"{TOKEN},admin,1,system:masters\n")
    run("openssl genrsa -out accounts.key 2048")
    run("kubectl config set-cluster test --server https://127.0.0.1:6443 --insecure-skip-tls-verify")
    run("kubectl config set-credentials admin --token", TOKEN)
    run("kubectl config set-context test --cluster test --user admin")
    run("kubectl config use-context test")

    def start(line):
        return processes.start(line.split(), log=tmp_path / f"{line.split()[0]}.log")

    start("etcd")
    start("""kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 192.0.2.1 --cert-dir .
        --token-auth-file tokens --service-cluster-ip-range 10.0.0.0/24 --service-account-issuer test
        --service-account-key-file accounts.key --service-account-signing-key-file accounts.key""")
    until(lambda: start("kubectl get --raw /readyz").wait(60) == 0, "the API server is ready", interval=1)
    start("kube-controller-manager --kubeconfig config --leader-elect=false --secure-port 0")


def items(kind):
    return json.loads(run("kubectl get --output json", kind))["items"]


@pytest.mark.isolated
def test_helm_installs_and_upgrades_the_chart_under_the_strictest_policy_for_pods(control_plane):
    run("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")
    run("helm install shop --set image=lockstep:1,monitoring.grafana=true,monitoring.secret=metrics", CHART)
    until(lambda: len(items("pods")) == len(items("persistentvolumeclaims")) == 3, "there are three pods with volumes", interval=1)
    until(lambda: items("poddisruptionbudgets")[0]["status"]["desiredHealthy"] == 2, "the budget keeps two pods", interval=1)
    run("helm upgrade shop --reuse-values --set image=lockstep:2,replicas=5", CHART)
    until(lambda: len(items("pods")) == 5, "there are five pods", interval=1)
    run("helm uninstall shop")
    assert len(items("persistentvolumeclaims")) == 5, "The data must outlast the release."


def test_the_chart_has_the_alert_rules_and_the_dashboard():
    objects = render("monitoring.prometheus=true", "monitoring.grafana=true", "monitoring.secret=metrics")
    assert objects["PrometheusRule"]["spec"] == yaml.safe_load((CHART / "monitoring/alerts.yml").read_text())
    assert objects["ConfigMap"]["data"]["lockstep.json"] == (CHART / "monitoring/dashboard.json").read_text()


@pytest.mark.parametrize(("value", "error"), [("replica=5", "not allowed"), ("monitoring.prometheus=true", "needs a password")])
def test_values_without_an_effect_are_refused(value, error):
    with pytest.raises(AssertionError, match=error):
        render(value)


def test_actionlint_accepts_the_workflows():
    run("actionlint", *ROOT.glob(".github/workflows/*.yml"))
