package deps

import (
	"fmt"
	"go/parser"
	"path"
	"slices"
	"strings"
	"testing"
)

// layers orders the module from the top down. A package may import only from later lines, so the folders of one line
// are independent. A folder includes its subfolders, unless they are listed themselves. Tests may import anything.
var layers = []string{
	"examples internal/test cluster/clustertest",
	"cmd/novaplan cmd/novaplan/internal/fixture internal/test/tooltest reconcile/hypervisor/conformance",
	"cmd/novaplan/internal/{onboard,operator,roll,daemon,localpage,watcher}",
	"cmd/novaplan/internal/setup",
	"cmd/novaplan/internal/{apply,firstspec,lsp,reload}",
	"cmd/novaplan/internal/planning",
	"cmd/novaplan/internal/connect",
	"cmd/novaplan/internal/daemon/fleetconfig",
	"cmd/novaplan/internal/{backend,daemon/config}",
	"cmd/novaplan/internal/{archive,console,diskfile,images,login,names,progress,pushhook,secrets,daemon/notify,specdir}",
	"cmd/novaplan/internal/cli",
	"cmd/novaplan/internal/{nbdserve,render,tuning}",

	// Only the command wires the raft node, the controller, the drivers and the server together.
	"cluster reconcile reconcile/hypervisor/{libvirt,sim} internal/server/{web,cloud/ec2,cloud/openstack}",
	"reconcile/{doctor,driftcontrol,fencing,internal/chore,observe/discover,operation/recovery,site} " +
		"reconcile/remedy/{resolve,takeover} reconcile/housekeeping/{imagecache,marker,sweep,trash} internal/server/cloud",
	"reconcile/internal/{connections,progress,queue,reach}",
	"reconcile/{apistack,extscheduler,observe,operation} internal/server/api",
	"reconcile/{firmware,replica}",
	"reconcile/hostwork",
	"reconcile/{backup/tend,operation/journal,transfer}",
	"reconcile/{backup,dhcp,fencing/fenceagent,internal} reconcile/disk/{newest,sharedpool} " +
		"reconcile/observe/{baseline,portability,usage}",
	"reconcile/{disk,hypervisor/timed} cluster/{api/client,enroll,transport} spec/{lang,watch} internal/attention",

	"planner",
	"planner/internal",
	"planner/plan",
	"planner/placement",
	"planner/{compat,external,observed}",
	"cluster/{pki,seal,state}",
	"internal/attribute reconcile/hypervisor",
	"spec cluster/api/wire",
	"internal/{advise,alike,durable,escape,mutant,qcow2,task,textdiff,textfile,throughput,xmlpatch}",
	"internal/{loop,phrase,platform}",
	"internal/lazy",
}

// importers lists the only folders of layers that may import certain libraries.
var importers = map[string]string{
	"github.com/hashicorp/hcl": "spec/lang cmd/novaplan cmd/novaplan/internal/{cli,images,daemon/config,lsp,specdir}",

	"github.com/zclconf/go-cty":          "spec/lang cmd/novaplan/internal/{daemon/config,lsp}",
	"github.com/hashicorp/hcl-lang":      "cmd/novaplan/internal/lsp",
	"go.lsp.dev":                         "cmd/novaplan/internal/lsp",
	"github.com/digitalocean/go-libvirt": "reconcile/hypervisor/libvirt",
	"github.com/coreos/go-oidc":          "internal/server/api",
	"github.com/danielgtaylor/huma":      "internal/server/api",
	"github.com/hashicorp/raft":          "cluster",
	"github.com/minio/minio-go":          "reconcile/backup",
	"github.com/spf13/cobra":             "cmd/novaplan cmd/novaplan/internal/{cli,operator}",
	"golang.org/x/sys":                   "internal/platform spec/watch",
	"net/http": "internal/server/{api,cloud,cloud/ec2,cloud/openstack,web} cluster/api/{client,wire} " +
		"reconcile/{backup,disk,extscheduler} cmd/novaplan/internal/{connect,daemon,daemon/notify,localpage,pushhook}",
}

// folders expands the braces in a line, as a shell does.
func folders(line string) (all []string) {
	for word := range strings.FieldsSeq(line) {
		prefix, list, _ := strings.Cut(strings.TrimSuffix(word, "}"), "{")
		for name := range strings.SplitSeq(list, ",") {
			all = append(all, prefix+name)
		}
	}
	return all
}

// layerOf returns the innermost folder of layers that contains a package, and its line. The line is -1 if there is
// none.
func layerOf(dir string) (folder string, line int) {
	for ; dir != "."; dir = path.Dir(dir) {
		if i := slices.IndexFunc(layers, func(l string) bool { return slices.Contains(folders(l), dir) }); i >= 0 {
			return dir, i
		}
	}
	return "", -1
}

// checkImport returns an error if the package in dir may not have an import.
func checkImport(dir, imported string) error {
	folder, line := layerOf(dir)
	if line == 0 { // Test harnesses and examples aren't part of the program.
		return nil
	}
	target, inModule := strings.CutPrefix(imported, module)
	if !inModule {
		for library, allowed := range importers {
			if under(imported, library) && !slices.Contains(folders(allowed), folder) {
				return fmt.Errorf("only %s may import %s", allowed, library)
			}
		}
		return nil
	}
	switch targetFolder, targetLine := layerOf(target); {
	case targetFolder != folder && targetLine <= line:
		return fmt.Errorf("%s is in no layer below %s", target, folder)
	case isPure(dir) && !isPure(target) && target != "internal/mutant" && target != "internal/lazy":
		return fmt.Errorf("%s is pure, and %s is not", dir, target)
	case under(dir, "internal/server") && under(target, "reconcile") && target != "reconcile/disk",
		under(dir, "reconcile") && under(target, "internal/server"):
		return fmt.Errorf("the server and the controller meet only through interfaces, not by importing %s", target)
	case under(dir, "reconcile/hypervisor") && !under(target, "reconcile/hypervisor") && !under(target, "internal") &&
		target != "spec" && target != "spec/hardware": // They have types that the planner needs too.
		return fmt.Errorf("a driver knows only the hypervisor interface, not %s", target)
	}
	return nil
}

func TestImportsPointDownwards(t *testing.T) {
	used := map[string]bool{}
	for _, name := range sourceFiles(t) {
		folder, line := layerOf(path.Dir(name))
		if line < 0 {
			t.Errorf("%s is in no layer", name)
		}
		used[folder] = true
		for _, spec := range parse(t, name, parser.ImportsOnly).Imports {
			if err := checkImport(path.Dir(name), importPath(spec)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	for _, folder := range folders(strings.Join(layers[1:], " ")) {
		if !used[folder] {
			t.Errorf("the layers list %s, which has no code", folder)
		}
	}
}

func TestWrongImportsAreFound(t *testing.T) {
	for dir, imported := range map[string]string{
		"cluster/state":             module + "planner",
		"cluster/api/client":        module + "internal/server/api/auth",
		"cmd/novaplan/internal/cli": module + "cmd/novaplan/internal/apply",
		"cmd/novaplan":              module + "internal/test/labtest",
		"reconcile":                 module + "reconcile/hypervisor/sim",
		"reconcile/doctor":          module + "internal/server/api",
		"reconcile/hypervisor/sim":  module + "spec/lang",
		"planner/internal/draft":    module + "internal/platform",
		"internal/server/cloud":     module + "reconcile/hypervisor",
		"internal/server/api":       "github.com/hashicorp/hcl/v2",
	} {
		if checkImport(dir, imported) == nil {
			t.Errorf("%s may import %s", dir, imported)
		}
	}
}
