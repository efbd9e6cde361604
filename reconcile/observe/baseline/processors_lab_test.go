//go:build lab

package baseline_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
)

// TestProcessorsOfThreeReleases: libvirt 7.0, 9.0 and 11.3 agree on a CPU for processors of one vendor, although the
// older ones don't understand the newer ones' descriptions.
func TestProcessorsOfThreeReleases(t *testing.T) {
	tier.Of(t, tier.All)
	lab := labtest.Up(t, 3, releases("lang=de")...)
	var foreign string // the previous vendor's common CPU
	for _, c := range []struct {
		vendor     string
		processors [3]string
		kept, lost string // features
	}{
		{"Intel", [3]string{"SapphireRapids-v2", "Cascadelake-Server-v4", "SapphireRapids-v2"}, "avx512vnni", "gfni"},
		{"AMD", [3]string{"EPYC-Milan", "EPYC-Genoa", "EPYC-Genoa"}, "pku", "avx512f"},
	} {
		var fleet []member
		for i, host := range lab.Hosts {
			fleet = append(fleet, withProcessor(t, lab, host, c.processors[i]))
		}
		oldest, newest := fleet[0], fleet[2]
		if _, err := oldest.conn.BaselineCPU(t.Context(), []string{oldest.facts.CPU, newest.facts.CPU}); err == nil {
			t.Errorf("%s: libvirt 7.0 understands %s, so this proves nothing", c.vendor, newest.facts.CPU)
		}
		wantLack(t, oldest, newest.facts.CPU, "know the model")
		boasting := newest
		boasting.conn = boastingHost{newest.conn, newest.facts.CPU}
		var common string
		for _, origin := range []member{oldest, fleet[1], newest, boasting} {
			got, _ := fit(t, origin, fleet)
			common = got.CPU
			features, err := origin.conn.ExpandCPU(t.Context(), common)
			must(t, err)
			if len(got.Excluded) > 0 || !strings.Contains(features, c.kept) || strings.Contains(features, c.lost) ||
				strings.Contains(common, "invtsc") || !strings.Contains(common, c.vendor) {
				t.Errorf("%s on %s: got %+v, want %s without %s", c.vendor, origin.name, got, c.kept, c.lost)
			}
			for _, m := range fleet { // libvirt's own verdict, without the driver
				must(t, os.WriteFile(filepath.Join(lab.Shared.Outside, "cpu.xml"), []byte(common), 0o644))
				lab.Exec(m.name, "virsh", "hypervisor-cpu-compare", "--error", lab.Shared.Inside+"/cpu.xml")
			}
			if foreign != "" {
				wantLack(t, origin, foreign, "a processor by Intel, it has one by AMD")
			}
		}
		with := func(policy, feature string) string {
			return strings.Replace(common, "</cpu>", "<feature policy='"+policy+"' name='"+feature+"'/></cpu>", 1)
		}
		wantLack(t, newest, with("require", "xop"), "^xop$")
		wantLack(t, oldest, with("require", "amx-tile"), "^amx-tile$")
		wantLack(t, oldest, with("disable", "amx-tile"), "^a libvirt that knows amx-tile$")
		foreign = common
	}
}

// boastingHost names its own CPU as the common one. libvirt 11.3 tends to choose an old model by itself, so this forces
// the older hosts to drop a model and features that they don't know.
type boastingHost struct {
	hypervisor.Host
	cpu string
}

func (h boastingHost) BaselineCPU(context.Context, []string) (string, error) { return h.cpu, nil }

func wantLack(t *testing.T, m member, cpu, pattern string) {
	t.Helper()
	if lacks, err := m.conn.CompareCPU(t.Context(), cpu); err != nil ||
		!regexp.MustCompile(pattern).MatchString(lacks) {
		t.Errorf("%s lacks %q, %v; want %s", m.name, lacks, err, pattern)
	}
}

// withProcessor makes a lab host's libvirt believe that it has one of QEMU's named processors, by rewriting the host's
// cache of what QEMU reported. libvirt then describes and compares CPUs as on that hardware, but no guest could run.
func withProcessor(t *testing.T, lab *labtest.Lab, host labtest.Host, model string) member {
	// The newest QEMU knows the processor, and the host's own sees only those features that it has names for.
	properties, known := expandModel(t, lab, lab.Hosts[2], model), expandModel(t, lab, host, "max")
	maps.DeleteFunc(properties, func(name string, _ any) bool { return known[name] == nil })
	properties["invtsc"] = true // as on every real server
	var cpu strings.Builder
	for name, value := range properties {
		switch value := value.(type) {
		case bool:
			migratable := map[bool]string{true: "yes", false: "no"}[name != "invtsc"]
			fmt.Fprintf(&cpu, "<property name='%s' type='boolean' value='%t' migratable='%s'/>",
				name, value, migratable)
		case float64:
			fmt.Fprintf(&cpu, "<property name='%s' type='number' value='%.0f'/>", name, value)
		case string:
			fmt.Fprintf(&cpu, "<property name='%s' type='string' value='%s'/>", name, value)
		}
	}
	lab.CrashLibvirtd(host.Name)
	files, err := filepath.Glob(filepath.Join(host.Config.Outside, "../cache/qemu/capabilities/*.xml"))
	must(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		text = regexp.MustCompile(`(?s)(<hostCPU [^>]*>).*?(</hostCPU>)`).ReplaceAll(text,
			[]byte("${1}"+cpu.String()+"$2"))
		text = regexp.MustCompile(`<blocker name='[^']*'/>`).ReplaceAllFunc(text, func(blocker []byte) []byte {
			if properties[strings.Split(string(blocker), "'")[1]] == true {
				return nil
			}
			return blocker
		})
		text = regexp.MustCompile(`usable='no'([^>]*>\s*</cpu>)`).ReplaceAll(text, []byte("usable='yes'$1"))
		must(t, os.WriteFile(file, text, 0o600))
	}
	lab.StartLibvirtd(host.Name)
	dom, err := capsxml.ParseDomain(lab.Virsh(host.Name, "domcapabilities"))
	must(t, err)
	m := openLabHost(t, host)
	m.facts.KVM, m.facts.Vendor, m.facts.CPU = true, dom.HostModel.Vendor, dom.HostModel.String()
	return m
}

// expandModel asks the host's QEMU for the properties of a named processor. Intel's get nested virtualisation,
// as they do by default, whose many features only a recent libvirt has names for.
func expandModel(t *testing.T, lab *labtest.Lab, host labtest.Host, model string) map[string]any {
	commands := `{"execute":"qmp_capabilities"}` +
		`{"execute":"query-cpu-model-expansion","arguments":{"type":"static","model":{"name":"` + model + `",` +
		fmt.Sprintf(`"props":{"vmx":%t,"vme":true}}}}`, !strings.HasPrefix(model, "EPYC")) +
		`{"execute":"quit"}`
	out := lab.Exec(host.Name, "sh", "-c",
		`echo "$0" | qemu-system-x86_64 -machine none -nodefaults -display none -qmp stdio`, commands)
	for line := range strings.Lines(out) {
		var answer struct {
			Return struct {
				Model struct{ Props map[string]any }
			}
		}
		if json.Unmarshal([]byte(line), &answer) == nil && answer.Return.Model.Props != nil {
			return answer.Return.Model.Props
		}
	}
	t.Fatalf("QEMU of %s doesn't describe %s: %s", host.Name, model, out)
	return nil
}
