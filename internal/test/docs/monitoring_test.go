package docs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// prometheusFolder returns where Debian's prometheus and promtool are.
func prometheusFolder(t *testing.T) string {
	t.Helper()
	out, err := exec.Command(root+"/packaging/testdata/prometheus", "path").Output()
	if err != nil {
		tooltest.Missing(t, "Prometheus", "install-ci")
	}
	return strings.TrimSpace(string(out))
}

func textOf(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// alertRules returns the query of each alert.
func alertRules(t *testing.T) map[string]string {
	t.Helper()
	var file struct {
		Groups []struct {
			Rules []struct{ Alert, Expr string }
		}
	}
	if err := yaml.Unmarshal([]byte(textOf(t, "packaging/prometheus/alerts.yml")), &file); err != nil {
		t.Fatal(err)
	}
	rules := map[string]string{}
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			rules[rule.Alert] = rule.Expr
		}
	}
	return rules
}

// dashboardQueries returns what Grafana would ask for panels and variables.
func dashboardQueries(t *testing.T) (queries []string) {
	t.Helper()
	var dashboard struct {
		Panels     []struct{ Targets []struct{ Expr string } }
		Templating struct {
			List []struct{ Type, Query string }
		}
	}
	chosen := strings.NewReplacer("$job", "novaplan", "$host", ".*", "$__rate_interval", "1m")
	text := chosen.Replace(textOf(t, "packaging/grafana/novaplan.json"))
	if err := json.Unmarshal([]byte(text), &dashboard); err != nil {
		t.Fatal(err)
	}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	labelValues := regexp.MustCompile(`label_values\((.*), (\w+)\)`)
	for _, variable := range dashboard.Templating.List {
		if variable.Type == "query" {
			queries = append(queries, labelValues.ReplaceAllString(variable.Query, "count by ($2) ($1)"))
		}
	}
	if len(queries) < 30 {
		t.Fatalf("the dashboard has %d queries only: it isn't read right", len(queries))
	}
	return queries
}

func TestAlertRules(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	tool := prometheusFolder(t) + "/promtool"
	shell(t, root+"/packaging/prometheus",
		tool+" check rules --lint-fatal alerts.yml; "+tool+" test rules alerts_test.yml")
	tests := textOf(t, "packaging/prometheus/alerts_test.yml")
	for name := range alertRules(t) {
		if !strings.Contains(tests, "- alertname: "+name+"\n") {
			t.Errorf("no test makes %s fire", name)
		}
	}
}

// prometheus is the address of a running one.
type prometheus string

// series returns the labels of each series that a query finds.
func (p prometheus) series(query string) (labels []map[string]string, err error) {
	resp, err := http.PostForm("http://"+string(p)+"/api/v1/query", url.Values{"query": {query}})
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var answer struct {
		Error string
		Data  struct {
			Result []struct{ Metric map[string]string }
		}
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || answer.Error != "" {
		return nil, fmt.Errorf("%s: %s (%v)", resp.Status, answer.Error, err)
	}
	for _, series := range answer.Data.Result {
		labels = append(labels, series.Metric)
	}
	return labels, nil
}

// finds waits until each of some queries finds something.
func (p prometheus) finds(t *testing.T, queries ...string) {
	t.Helper()
	again, late := time.Tick(100*time.Millisecond), time.Now().Add(time.Minute)
	for _, query := range queries {
		for found, err := p.series(query); len(found) == 0; found, err = p.series(query) {
			if (<-again).After(late) {
				t.Errorf("%s finds nothing (%v)", query, err)
				break
			}
		}
	}
}

// monitored starts the server of testdata/monitored.sh, and a Prometheus that is set up as the guide says.
func monitored(t *testing.T, guide string) prometheus {
	t.Helper()
	folder, dir, ports := prometheusFolder(t), t.TempDir(), []string{tooltest.ReservePort(), tooltest.ReservePort()}
	t.Cleanup(func() { endServers(dir) })
	packaging, err := filepath.Abs(root + "/packaging")
	if err != nil {
		t.Fatal(err)
	}
	config := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(guide)[1]
	config = regexp.MustCompile(`targets: .*`).ReplaceAllString(config, `targets: ["127.0.0.1:`+ports[0]+`"]`)
	config = strings.ReplaceAll(config, "/usr/share/novaplan", packaging)
	config += "global: {scrape_interval: 1s, evaluation_interval: 1s}\n"
	if err := os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	shellScript(t, dir, fmt.Sprintf("PATH=%q:$PATH; set -- %s %s\n%s", folder, ports[0], ports[1],
		textOf(t, "internal/test/docs/testdata/monitored.sh")))
	return prometheus("127.0.0.1:" + ports[1])
}

// TestMonitoringGuide has Prometheus scrape a server that has lost a host. The figures must be right, every panel must
// show something, and the only alert must be about that host.
func TestMonitoringGuide(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	guide, _, _ := strings.Cut(textOf(t, "docs/servers/monitoring.md"), "\n## Send notifications")
	_, guide, _ = strings.Cut(guide, "\n## Scrape the servers")
	p := monitored(t, guide)
	queries := append(dashboardQueries(t),
		`ALERTS{alertname="NovaplanHostUnreachable", host="kvm2"}`,
		`novaplan_host_reachable{host="kvm0"} == 1`,
		`novaplan_host_capacity{host="kvm0", resource="vcpus"} == 8`,
		`novaplan_host_limit{host="kvm0", resource="memory_bytes"} == 1.5 * 16 * 2^30`,
		`novaplan_host_promised{host="kvm1", resource="memory_bytes"} == 2^30`,
		`novaplan_host_running{host="kvm0", resource="vcpus"} == 2`,
		`novaplan_host_running{host="kvm1", resource="vcpus"} == 0`,
		`sum(novaplan_pool_promised_bytes{pool="/srv/shared"}) == 3 * 5 * 2^30`,
		`novaplan_instances_by_state{state="stopped", wanted="stopped"} == 1`,
		`novaplan_instances_differing == 1`,
		`sum(novaplan_attention{kind="host_silent"}) == 1`,
		`novaplan_instance_differs{address="instance.web[2]", host="kvm2", state="unknown"}`,
		`count(novaplan_instance_info) == 3`,
		`novaplan_tokens{note="endless"} == 1`,
	)
	// A rule about a metric that doesn't exist would be quiet for ever.
	for _, query := range alertRules(t) {
		queries = append(queries, regexp.MustCompile(`novaplan_\w+`).FindAllString(query, -1)...)
	}
	p.finds(t, queries...)
	// The rules' waiting times are ignored on purpose: status lists an item at once, so a passing one is wrong too.
	for name, query := range alertRules(t) {
		if found, err := p.series(query); err != nil || len(found) > 0 && name != "NovaplanHostUnreachable" {
			items, _ := p.series("novaplan_attention_item") // They only explain the failure.
			t.Errorf("%s finds %v (%v); these items need attention: %v", name, found, err, items)
		}
	}
}
