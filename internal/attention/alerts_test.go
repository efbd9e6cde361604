package attention_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/novaplan/novaplan/internal/attention"
)

// kindsOfAlerts has the kind of each rule that doesn't read novaplan_attention, or "" if status lists nothing like it.
var kindsOfAlerts = map[string]attention.Kind{
	"ServerDown": attention.MemberUnhealthy, "MemberUnhealthy": attention.MemberUnhealthy,
	"NoLeader": attention.NoLeader, "CertificateEnding": attention.Certificate, "CutOff": attention.CutOff,
	"HostUnreachable": attention.HostSilent, "FencingFails": attention.HostSilent,
	"PoolNearlyFull": attention.PoolFilling, "PoolUnusable": attention.StorageMissing,
	"HostFenced": attention.Fencing, "HostNotBack": attention.Fencing, "GuestsNotEvacuated": attention.Evacuation,
	"FenceDeviceFails": attention.FenceDevice, "HostNotFenceable": attention.Failover,
	"InstanceDiffers": attention.Unreached, "DriftLasts": attention.Drift, "OperationStuck": attention.Stalled,
	"SpecRefused": attention.SpecRefused, "PlanWaiting": attention.PlanWaiting,

	"LeaderFlapping": "", "TokenEnding": "", "ArchiveOverdue": "", "ArchiveFailed": "", "NotificationsFail": "",
	"FleetNearlyFull": "", "OperationFailed": "",
}

type rule struct {
	Alert, Expr string
	Labels      struct{ Severity string }
}

func readRules(t *testing.T) (all []rule) {
	t.Helper()
	var file struct{ Groups []struct{ Rules []rule } }
	text, err := os.ReadFile("../../packaging/prometheus/alerts.yml")
	if err == nil {
		err = yaml.Unmarshal(text, &file)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, group := range file.Groups {
		all = append(all, group.Rules...)
	}
	return all
}

// selects reports whether a rule's matchers let a kind through.
func (r rule) selects(kind attention.Kind) bool {
	for _, m := range regexp.MustCompile(`kind(=|=~|!~)"(.*?)"`).FindAllStringSubmatch(r.Expr, -1) {
		if slices.Contains(strings.Split(m[2], "|"), string(kind)) == (m[1] == "!~") {
			return false
		}
	}
	return true
}

func TestAlertsHaveTheSeveritiesOfTheirKinds(t *testing.T) {
	kinds, alerted := append(attention.Kinds(), "new_kind"), map[attention.Kind][]string{}
	for _, r := range readRules(t) {
		severity := r.Labels.Severity
		switch kind, isListed := kindsOfAlerts[strings.TrimPrefix(r.Alert, "Novaplan")]; {
		case strings.Contains(r.Expr, `novaplan_attention{severity="`+severity+`"`):
			for _, kind := range kinds {
				if r.selects(kind) {
					alerted[kind] = append(alerted[kind], severity)
				}
			}
		case !isListed:
			t.Errorf("%s neither selects items of its own severity, nor is it in kindsOfAlerts", r.Alert)
		case kind != "" && severity != attention.SeverityOf(kind):
			t.Errorf("%s is %s, but %s is %s", r.Alert, severity, kind, attention.SeverityOf(kind))
		default:
			alerted[kind] = append(alerted[kind], severity)
		}
	}
	for _, kind := range attention.Kinds() {
		if severity := attention.SeverityOf(kind); severity != "info" && !slices.Contains(alerted[kind], severity) {
			t.Errorf("no rule makes a %s alert of %s", severity, kind)
		}
	}
	if got := alerted["new_kind"]; !slices.Equal(got, []string{"critical", "warning"}) {
		t.Errorf("a kind without a rule of its own has the alerts %q", got)
	}
}
