package deps

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/novaplan/novaplan/"

// cmd is the prefix of the packages below the command.
const cmd = "cmd/novaplan/"

// inPlanner is the folder of the planner's own packages.
const inPlanner = "planner/internal/"

// api is the prefix of the packages that only the API uses.
const api = "cluster/api/internal/"

// rooms lists, per folder, the folders of this module it may import. A folder stands for everything
// below it that has no entry of its own. What is not listed may import nothing of the house.
var rooms = map[string][]string{
	"spec":       {},
	"spec/lang":  {"spec", "internal/escape", "internal/textfile", "internal/xmlpatch"},
	"spec/watch": {},
	"spec/stack": {"spec"},

	"web": {},

	"internal/durable":  {},
	"internal/escape":   {},
	"internal/mutant":   {},
	"internal/textfile": {},
	"internal/tooltest": {},
	"internal/xmlpatch": {},

	"cluster/state": {"spec", "spec/stack", "internal/mutant"},
	"cluster/seal":  {"spec", "internal/durable", "internal/textfile"},
	"cluster":       {"spec", "cluster/state"},
	"cluster/api": {"spec", "cluster/state", "cluster/pki", "planner", "cluster/api", "internal/textfile",
		api + "audit", api + "budget", api + "convert", api + "keyusage", api + "overlap", api + "planopts",
		api + "overview", api + "search", api + "answers", api + "listing", api + "upload",
		api + "presence", api + "socket", api + "scope", api + "export", api + "document",
		api + "problem", api + "specdiff", api + "sse", api + "status", api + "transfer", api + "validate"},

	// For these, cluster/api means its packages wire and auth: importing api itself would be a cycle.
	api + "answers": {"cluster/api", api + "transfer"},
	api + "listing": {"cluster/api", "spec"},
	api + "upload":  {"cluster/api", api + "validate"},
	api + "audit":   {"cluster/api", "cluster/state", api + "problem"},
	api + "budget":  {"cluster/api", "cluster/state", "spec", api + "convert", api + "problem"},
	api + "convert": {"cluster/api", "cluster/state", "planner", "spec", "spec/stack", api + "validate",
		"planner/external"},
	api + "document": {api + "transfer"},
	api + "export":   {"cluster/api", "cluster/state", "planner", "spec", "spec/stack"},
	api + "keyusage": {"cluster/api", "cluster/state", "spec"},
	api + "overlap":  {"cluster/api", "cluster/state", "planner", "spec", api + "convert", api + "specdiff"},
	api + "overview": {"cluster/api", "cluster/state", "planner"},
	api + "planopts": {"cluster/api", "cluster/state", "planner", "spec"},
	api + "presence": {},
	api + "socket":   {"cluster/api", api + "problem"},
	api + "problem":  {"cluster/api", "cluster/state", "planner"},
	api + "scope":    {"cluster/api", "cluster/state", "planner", "spec", "spec/stack", api + "convert"},
	api + "search":   {"cluster/api"},
	api + "specdiff": {"cluster/api", "spec"},
	api + "sse":      {"cluster/api", "planner", api + "convert", api + "problem"},
	api + "status":   {"cluster/api", "cluster/state", "planner", "spec", api + "convert"},
	api + "transfer": {"cluster/api", api + "budget"},
	api + "validate": {"cluster/api"},

	"cloud/uploads": {"spec", "cluster/state", "reconcile/disk", "internal/durable"},
	"cloud": {"spec", "spec/lang", "spec/stack", "cluster/state", "cluster/api", "planner", "planner/plan",
		"cloud/uploads", "reconcile/disk"},
	"cloud/ec2":            {"spec", "cluster/state", "cluster/api", "planner", "planner/plan", "cloud"},
	"cloud/openstack/rest": {"cloud", "cluster/api"},
	"cloud/openstack":      {"spec", "cluster/state", "cluster/api", "planner", "cloud", "cloud/openstack/rest"},

	"cluster/pki":       {"internal/textfile"},
	"cluster/transport": {"cluster/pki"},

	inPlanner + "phrase": {"spec"},
	inPlanner + "refs":   {"spec"},
	"planner/observed":   {"spec", "cluster/state"},
	"planner/compat":     {"spec", "cluster/state"},
	"planner/external":   {"spec"},
	"planner/placement":  {"spec", "cluster/state", "planner/compat", "planner/external"},
	"planner/plan":       {"spec", "cluster/state", "planner/placement", "planner/external", "planner/observed"},
	inPlanner + "input": {"spec", "cluster/state", "planner/observed", "planner/placement", "planner/plan",
		inPlanner + "refs"},
	inPlanner + "target": {"spec", "planner/plan", inPlanner + "refs"},
	inPlanner + "fleet": {"spec", "cluster/state", "planner/observed", "planner/placement", "planner/plan",
		inPlanner + "input", inPlanner + "phrase"},
	inPlanner + "draft": {"spec", "cluster/state", "planner/placement", "planner/plan", inPlanner + "fleet",
		inPlanner + "input"},
	inPlanner + "edits": {"spec", "cluster/state", "planner/plan", inPlanner + "draft", inPlanner + "fleet",
		inPlanner + "input", inPlanner + "phrase", inPlanner + "refs"},
	inPlanner + "estimate": {"cluster/state", "planner/plan", "planner/placement",
		inPlanner + "draft", inPlanner + "fleet",
		inPlanner + "input"},
	inPlanner + "guard": {"spec", "cluster/state", "planner/plan", inPlanner + "draft", inPlanner + "fleet",
		inPlanner + "input", inPlanner + "phrase", inPlanner + "refs"},
	inPlanner + "identity": {"spec", "cluster/state", "planner/plan", inPlanner + "draft",
		inPlanner + "input", inPlanner + "phrase", inPlanner + "refs"},
	inPlanner + "port": {"spec", "cluster/state", "planner/observed", "planner/plan", inPlanner + "draft",
		inPlanner + "input"},
	inPlanner + "survey": {"spec", "cluster/state", "internal/mutant", "planner/observed", "planner/plan",
		inPlanner + "draft", inPlanner + "fleet", inPlanner + "input", inPlanner + "phrase"},
	inPlanner + "finish": {"spec", "cluster/state", "planner/plan", inPlanner + "draft",
		inPlanner + "estimate", inPlanner + "fleet", inPlanner + "input"},
	inPlanner + "images": {"spec", "cluster/state", "planner/plan", inPlanner + "draft",
		inPlanner + "estimate", inPlanner + "fleet", inPlanner + "input", inPlanner + "phrase"},
	inPlanner + "snapshot": {"spec", "cluster/state", "planner/compat",
		"planner/observed", "planner/plan", inPlanner + "draft",
		inPlanner + "fleet", inPlanner + "guard", inPlanner + "input", inPlanner + "phrase"},
	inPlanner + "adopt": {"spec", "cluster/state", "planner/observed", "planner/placement", "planner/plan",
		inPlanner + "draft", inPlanner + "fleet", inPlanner + "input", inPlanner + "phrase", inPlanner + "port"},
	inPlanner + "volume": {"spec", "cluster/state", "planner/observed", "planner/placement", "planner/plan",
		inPlanner + "estimate", inPlanner + "images",
		inPlanner + "draft", inPlanner + "fleet", inPlanner + "guard", inPlanner + "input", inPlanner + "phrase"},
	inPlanner + "pending": {"spec", "cluster/state", "planner/placement", "planner/plan", inPlanner + "draft",
		inPlanner + "fleet", inPlanner + "images", inPlanner + "input", inPlanner + "port", inPlanner + "survey"},
	inPlanner + "remove": {"spec", "cluster/state", "planner/placement", "planner/plan", inPlanner + "draft",
		inPlanner + "fleet", inPlanner + "guard", inPlanner + "input", inPlanner + "phrase",
		inPlanner + "snapshot", inPlanner + "volume"},
	inPlanner + "schedule": {"planner/external",
		"spec", "cluster/state", "planner/placement", "planner/plan",
		inPlanner + "draft", inPlanner + "fleet", inPlanner + "input", inPlanner + "phrase",
		inPlanner + "port", inPlanner + "volume", "planner/compat"},
	inPlanner + "create": {"spec", "cluster/state", "planner/placement", "planner/plan", inPlanner + "draft",
		inPlanner + "fleet", inPlanner + "guard", inPlanner + "images", inPlanner + "input", inPlanner + "phrase",
		inPlanner + "port", inPlanner + "schedule", inPlanner + "survey", inPlanner + "volume", "planner/compat"},
	inPlanner + "inplace": {"spec", "cluster/state", "planner/observed", "planner/placement", "planner/plan",
		inPlanner + "draft", inPlanner + "edits", inPlanner + "fleet", inPlanner + "guard", inPlanner + "images",
		inPlanner + "input", inPlanner + "phrase", inPlanner + "port", inPlanner + "schedule",
		inPlanner + "volume", "planner/compat"},
	inPlanner + "order": {"spec", "cluster/state", "planner/placement", "planner/plan", inPlanner + "draft",
		inPlanner + "fleet", inPlanner + "input", inPlanner + "schedule"},
	inPlanner + "oneoff": {"spec", "cluster/state", "planner/observed", "planner/plan", inPlanner + "draft",
		inPlanner + "edits", inPlanner + "fleet", inPlanner + "guard", inPlanner + "inplace", inPlanner + "input",
		inPlanner + "phrase", inPlanner + "snapshot", inPlanner + "volume"},
	inPlanner + "diff": {"spec", "cluster/state", "planner/observed", "planner/plan",
		inPlanner + "draft", inPlanner + "fleet",
		inPlanner + "guard", inPlanner + "inplace", inPlanner + "input", inPlanner + "oneoff",
		inPlanner + "phrase", inPlanner + "refs", inPlanner + "schedule", inPlanner + "survey"},
	inPlanner + "relocate": {"spec", "cluster/state", "planner/observed", "planner/placement", "planner/plan",
		inPlanner + "diff", inPlanner + "draft", inPlanner + "estimate", inPlanner + "fleet", inPlanner + "guard",
		inPlanner + "inplace", inPlanner + "input", inPlanner + "phrase", inPlanner + "schedule", "planner/compat"},
	inPlanner + "capacity": {"spec", "cluster/state", "planner/placement", "planner/plan", inPlanner + "draft",
		inPlanner + "fleet", inPlanner + "input", inPlanner + "phrase", inPlanner + "schedule"},
	inPlanner + "maintain": {"spec", "cluster/state", "planner/observed", "planner/placement", "planner/plan",
		inPlanner + "draft", inPlanner + "fleet", inPlanner + "input", inPlanner + "phrase", inPlanner + "relocate",
		inPlanner + "schedule"},
	inPlanner + "tenancy": {"spec", "spec/stack", "cluster/state", "planner/plan", inPlanner + "draft",
		inPlanner + "fleet", inPlanner + "input", inPlanner + "phrase"},
	inPlanner + "check": {"spec", "cluster/state", "planner/placement", "planner/plan", inPlanner + "draft",
		inPlanner + "input", inPlanner + "port", inPlanner + "refs"},
	"planner": {"spec", "spec/stack", "cluster/state", "planner/observed", "planner/placement", "planner/plan",
		inPlanner + "port",
		inPlanner + "adopt", inPlanner + "capacity", inPlanner + "maintain",
		inPlanner + "create", inPlanner + "diff", inPlanner + "draft", inPlanner + "edits", inPlanner + "finish",
		inPlanner + "fleet", inPlanner + "identity", inPlanner + "images", inPlanner + "inplace",
		inPlanner + "input", inPlanner + "oneoff", inPlanner + "order", inPlanner + "pending",
		inPlanner + "phrase", inPlanner + "refs", inPlanner + "relocate", inPlanner + "remove",
		inPlanner + "schedule", inPlanner + "snapshot", inPlanner + "survey", inPlanner + "target",
		inPlanner + "tenancy", inPlanner + "volume", inPlanner + "check", "planner/external"},

	"reconcile/hypervisor/libvirt/cpuxml":   {},
	"reconcile/hypervisor/libvirt/capsxml":  {"reconcile/hypervisor", "reconcile/hypervisor/libvirt/cpuxml"},
	"reconcile/hypervisor/libvirt/kvmprobe": {},
	"reconcile/hypervisor/libvirt/hostload": {},
	"reconcile/hypervisor/libvirt/streamio": {},
	"reconcile/hypervisor/libvirt/jobstats": {"reconcile/hypervisor"},
	"reconcile/hypervisor/libvirt/dial":     {},
	"reconcile/hypervisor/libvirt/rpcconn":  {"reconcile/hypervisor/libvirt/reply"},
	"reconcile/hypervisor/libvirt/reply":    {"reconcile/hypervisor"},
	"reconcile/hypervisor/libvirt/domainxml": {"reconcile/hypervisor", "internal/xmlpatch",
		"reconcile/hypervisor/libvirt/capsxml", "reconcile/hypervisor/libvirt/cpuxml"},
	"reconcile/hypervisor/libvirt": {"reconcile/hypervisor", "reconcile/hypervisor/libvirt/dial",
		"reconcile/hypervisor/libvirt/migration", "reconcile/hypervisor/libvirt/foundxml",
		"reconcile/hypervisor/libvirt/eventhub", "reconcile/hypervisor/libvirt/guestaddr",
		"reconcile/hypervisor/libvirt/reply", "reconcile/hypervisor/libvirt/storagexml",
		"reconcile/hypervisor/libvirt/rpcconn", "reconcile/hypervisor/libvirt/domainxml",
		"reconcile/hypervisor/libvirt/bitmap", "reconcile/hypervisor/libvirt/hostload",
		"reconcile/hypervisor/distro", "reconcile/hypervisor/libvirt/diskmove",
		"reconcile/hypervisor/libvirt/streamio", "reconcile/hypervisor/libvirt/jobstats",
		"reconcile/hypervisor/libvirt/capsxml", "reconcile/hypervisor/libvirt/cpuxml",
		"reconcile/hypervisor/libvirt/kvmprobe", "reconcile/hypervisor/libvirt/inspection"},
	"reconcile/hypervisor/libvirt/foundxml": {"reconcile/hypervisor", "reconcile/hypervisor/libvirt/cpuxml",
		"reconcile/hypervisor/libvirt/domainxml"},
	"reconcile/hypervisor/libvirt/inspection": {"reconcile/hypervisor", "reconcile/hypervisor/libvirt/domainxml",
		"reconcile/hypervisor/libvirt/foundxml", "reconcile/hypervisor/libvirt/reply",
		"reconcile/hypervisor/libvirt/storagexml", "reconcile/hypervisor/libvirt/capsxml"},
	"reconcile/hypervisor/libvirt/bitmap": {"reconcile/hypervisor", "reconcile/hypervisor/libvirt/domainxml",
		"reconcile/hypervisor/libvirt/reply"},

	"reconcile/hypervisor/libvirt/eventhub":   {"reconcile/hypervisor"},
	"reconcile/hypervisor/libvirt/guestaddr":  {"reconcile/hypervisor", "reconcile/hypervisor/libvirt/reply"},
	"reconcile/hypervisor/libvirt/storagexml": {"reconcile/hypervisor"},

	"reconcile/hypervisor/libvirt/diskmove": {"reconcile/hypervisor", "reconcile/hypervisor/libvirt/domainxml",
		"reconcile/hypervisor/libvirt/storagexml"},
	"reconcile/hypervisor/libvirt/migration": {"reconcile/hypervisor", "reconcile/hypervisor/libvirt/dial",
		"reconcile/hypervisor/libvirt/domainxml", "reconcile/hypervisor/libvirt/reply"},

	"reconcile/hypervisor":             {},
	"reconcile/hypervisor/conformance": {"reconcile/hypervisor"},
	"reconcile/hypervisor/distro":      {"reconcile/hypervisor"},
	"reconcile/hypervisor/sim":         {"reconcile/hypervisor", "internal/xmlpatch"},
	"reconcile/disk":                   {"spec", "reconcile/hypervisor", "internal/mutant"},
	"reconcile/operation": {"spec", "cluster/state", "planner", "reconcile/hypervisor", "reconcile/disk",
		"internal/mutant", "reconcile/backup", "reconcile/verdict",
		"planner/compat", "reconcile/baseline"},
	"reconcile/backup":   {"spec", "cluster/state", "reconcile/hypervisor", "reconcile/disk", "internal/durable"},
	"reconcile/baseline": {"spec", "cluster/state", "planner/compat", "reconcile/hypervisor"},
	"reconcile/observe": {"spec", "cluster/state", "planner", "reconcile/hypervisor", "reconcile/hypervisor/distro",
		"reconcile/verdict"},
	"reconcile/recovery": {"spec", "cluster/state", "planner", "reconcile/hypervisor",
		"reconcile/operation"},
	"reconcile/internal/commit": {"spec", "cluster/state"},
	"reconcile/apistack":        {"spec", "cluster/state", "planner", "planner/plan", "reconcile/internal/commit"},
	"reconcile/doctor": {"spec", "cluster/state", "planner", "reconcile/hypervisor", "reconcile/observe",
		"reconcile/operation", "reconcile/hypervisor/distro",
		"planner/compat", "reconcile/baseline"},
	"reconcile/takeover": {"spec", "cluster/state", "planner", "reconcile/hypervisor", "reconcile/disk",
		"reconcile/observe", "reconcile/operation", "reconcile/internal/commit"},
	"reconcile/driftcontrol": {"spec", "cluster/state", "planner", "reconcile/hypervisor", "reconcile/observe",
		"reconcile/internal/commit", "internal/mutant", "planner/external", "reconcile/extscheduler", "reconcile/verdict"},
	"reconcile/verdict":      {"spec", "cluster/state", "planner", "planner/observed", "reconcile/hypervisor"},
	"reconcile/discover":     {"cluster/state", "reconcile/hypervisor", "reconcile/verdict"},
	"reconcile/extscheduler": {"spec", "cluster/state", "planner", "planner/external"},
	"reconcile": {"spec", "spec/stack", "cluster/state", "cluster/seal", "planner",
		"planner/placement", "reconcile/hypervisor", "reconcile/extscheduler",
		"reconcile/disk", "reconcile/operation", "reconcile/observe", "reconcile/recovery", "internal/mutant",
		"reconcile/doctor", "reconcile/takeover", "reconcile/driftcontrol", "reconcile/internal/commit",
		"reconcile/apistack", "reconcile/verdict", "reconcile/backup"},

	// The command, from the bottom up: each package imports only those listed before it.
	cmd + "internal/fixture": {},
	cmd + "loop":             {},
	cmd + "render":           {"cluster/api", "internal/escape"},
	cmd + "tuning":           {},
	cmd + "backups":          {"cluster/api", "cluster/state", "spec", cmd + "render"},
	cmd + "archive":          {"cluster", "cluster/state", "internal/durable", cmd + "loop", cmd + "render"},
	cmd + "cli":              {"cluster/api", "internal/escape", "spec", "spec/lang", cmd + "render"},
	cmd + "server/auditlog":  {"cluster/api", "cluster/state"},
	cmd + "server/forward":   {cmd + "loop"},
	cmd + "server/tokenuse":  {"cluster/state", cmd + "loop"},
	cmd + "console":          {"internal/escape", cmd + "cli", cmd + "render"},
	cmd + "login":            {"cluster/api", "spec", cmd + "render"},
	cmd + "images": {"cluster/api", "cluster/state", "internal/escape", "planner", "reconcile/disk",
		"spec", "spec/lang", cmd + "cli", cmd + "render"},
	cmd + "progress": {"cluster/api", "cluster/state", "internal/escape", cmd + "cli", cmd + "render"},
	cmd + "secrets":  {"cluster/api", "cluster/seal", "spec", cmd + "cli"},
	cmd + "server/config": {"cluster", "cluster/api", "cluster/pki", "cluster/seal", "cluster/state",
		"internal/textfile", "planner", "reconcile/driftcontrol", "spec/lang", cmd + "archive", cmd + "render",
		cmd + "tuning", "reconcile/disk"},
	cmd + "server/metrics": {"cluster", "cluster/api", "cluster/pki", "cluster/state",
		"cluster/transport", "planner", "reconcile", "reconcile/driftcontrol", "spec", cmd + "archive",
		cmd + "server/tokenuse"},
	cmd + "specdir": {"cluster/api", "internal/escape", "planner", "spec", "spec/lang", "spec/watch",
		"internal/durable", cmd + "cli", cmd + "render", cmd + "tuning"},
	cmd + "complete": {"spec", cmd + "cli", cmd + "specdir"},
	cmd + "backend": {"cluster/seal", "cluster/state", "reconcile", "reconcile/disk",
		"reconcile/hypervisor", "reconcile/hypervisor/libvirt", "reconcile/hypervisor/sim",
		"reconcile/operation", "reconcile/backup", "spec", cmd + "images"},
	cmd + "reload": {"cluster/api", "planner", "spec", "spec/lang", "spec/watch", cmd + "specdir"},
	cmd + "connect": {"cluster", "cluster/api", "cluster/seal", "cluster/state", "internal/textfile",
		"planner", "reconcile", "reconcile/driftcontrol", "reconcile/hypervisor", "spec", cmd + "backend",
		"internal/durable", "internal/escape", "reconcile/backup", cmd + "cli", cmd + "loop", cmd + "render",
		cmd + "secrets", cmd + "server/config", cmd + "specdir", cmd + "tuning"},
	cmd + "execution": {"cluster/api", "cluster/state", cmd + "cli", cmd + "connect", cmd + "progress",
		cmd + "render"},
	cmd + "operator": {"cluster", "cluster/api", "cluster/seal", "cluster/state", "internal/durable",
		"planner", "reconcile", "spec", cmd + "archive", cmd + "backend", cmd + "cli", cmd + "connect",
		cmd + "render", cmd + "server/config"},
	cmd + "planning": {"cluster", "cluster/api", "cluster/state", "internal/durable", "reconcile",
		"spec", "spec/lang", cmd + "cli", cmd + "connect", cmd + "images", cmd + "render", cmd + "secrets",
		cmd + "specdir", cmd + "login"},
	cmd + "server": {"cluster", "cluster/api", "cluster/pki", "cluster/seal", "cluster/state",
		"cluster/transport", "planner", "reconcile", "reconcile/driftcontrol", "reconcile/disk", "spec", "spec/watch",
		cmd + "archive", cmd + "backend", cmd + "cli", cmd + "connect", cmd + "images", cmd + "loop", cmd + "reload",
		cmd + "secrets", cmd + "server/config", cmd + "server/forward", cmd + "server/metrics",
		cmd + "server/tokenuse", cmd + "server/auditlog", cmd + "specdir", "web",
		"cloud", "cloud/ec2", "cloud/uploads", "cloud/openstack", "reconcile/backup"},
	cmd + "serverkey": {"cluster", "cluster/api", "cluster/seal", cmd + "cli", cmd + "connect",
		cmd + "render"},
	cmd + "tls": {"cluster/api", "cluster/pki", "cluster/state", cmd + "cli", cmd + "connect",
		cmd + "render"},
	cmd + "token": {"cluster/api", cmd + "cli", cmd + "connect", cmd + "render", cmd + "server/config",
		cmd + "server/tokenuse"},
	cmd + "apply": {"cluster", "cluster/api", "cluster/state", "planner", "reconcile", "spec",
		"spec/lang", cmd + "cli", cmd + "connect", cmd + "execution", cmd + "planning", cmd + "progress",
		cmd + "render", cmd + "secrets", cmd + "specdir", cmd + "tuning"},
	cmd + "export": {"cluster/api", "internal/durable", "spec/lang", cmd + "cli", cmd + "connect", cmd + "execution",
		cmd + "planning", cmd + "render", cmd + "secrets", cmd + "specdir"},
	cmd + "firstspec": {"reconcile/discover", "reconcile/hypervisor", "spec", "spec/lang", cmd + "render"},
	cmd + "onboard": {"cluster/api", "cluster/state", "reconcile/discover", "reconcile/hypervisor",
		"reconcile/hypervisor/distro", "spec", "spec/lang", cmd + "backend", cmd + "cli", cmd + "firstspec",
		cmd + "planning", cmd + "render", cmd + "specdir"},
	cmd + "roll": {"cluster/api", "cluster/state", "planner", "reconcile", cmd + "apply", cmd + "cli", cmd + "connect",
		cmd + "planning", cmd + "render"},
	cmd + "watcher": {"cluster", "cluster/api", "cluster/seal", "cluster/state", "planner",
		"reconcile", "reconcile/driftcontrol", "spec", "spec/watch", cmd + "cli", cmd + "connect", cmd + "execution",
		cmd + "images",
		cmd + "loop", cmd + "planning", cmd + "progress", cmd + "reload", cmd + "render", cmd + "secrets",
		cmd + "specdir"},
	"cmd/novaplan": {"cluster", "cluster/api", "cluster/state", "internal/escape",
		"internal/textfile", "planner", "reconcile", "reconcile/driftcontrol", "spec", "spec/lang", "spec/watch",
		cmd + "apply", cmd + "export", cmd + "onboard",
		cmd + "backups", cmd + "roll",
		cmd + "cli", cmd + "connect", cmd + "console", cmd + "images", cmd + "operator", cmd + "planning",
		cmd + "progress", cmd + "render", cmd + "secrets", cmd + "server", cmd + "server/config", cmd + "serverkey",
		cmd + "specdir", cmd + "tls", cmd + "token", cmd + "tuning", cmd + "watcher", cmd + "complete"},
}

// outside is what only some rooms may import of other modules and of the standard library.
var outside = []struct {
	path  string
	rooms []string
	why   string
}{
	{"github.com/hashicorp/hcl", []string{"spec/lang", "cmd/novaplan", cmd + "cli", cmd + "images",
		cmd + "server/config", cmd + "specdir"}, "only the language knows HCL"},
	{"github.com/zclconf/go-cty", []string{"spec/lang", cmd + "server/config"}, "only the language knows cty"},
	{"github.com/digitalocean/go-libvirt", []string{"reconcile/hypervisor/libvirt",
		"reconcile/hypervisor/libvirt/migration", "reconcile/hypervisor/libvirt/diskmove",
		"reconcile/hypervisor/libvirt/jobstats",
		"reconcile/hypervisor/libvirt/eventhub", "reconcile/hypervisor/libvirt/guestaddr",
		"reconcile/hypervisor/libvirt/inspection",
		"reconcile/hypervisor/libvirt/hostload",
		"reconcile/hypervisor/libvirt/bitmap", "reconcile/hypervisor/libvirt/reply"}, "only the driver knows libvirt"},
	{"github.com/coreos/go-oidc", []string{"cluster/api"}, "only the API talks to the identity provider"},
	{"github.com/hashicorp/raft", []string{"cluster"}, "only the cluster knows raft"},
	{"github.com/danielgtaylor/huma", []string{"cluster/api", api + "problem", api + "transfer", api + "validate",
		api + "document"},
		"only the API knows what it is built with"},
	{"github.com/spf13/cobra", []string{"cmd/novaplan", cmd + "cli", cmd + "operator", cmd + "serverkey", cmd + "tls",
		cmd + "token", cmd + "complete"}, "only the command line knows cobra"},
	{"golang.org/x/sys", []string{"spec/watch"}, "what differs between systems is in internal/platform"},
	{"net/http", []string{
		api + "problem", api + "socket", api + "sse", api + "transfer", api + "validate",
		"cluster/api", "reconcile/disk", cmd + "connect", cmd + "server", cmd + "server/forward",
		cmd + "server/metrics", "web", "reconcile/extscheduler",
		"cloud/ec2", "cloud/openstack", "cloud/openstack/rest", "cloud/uploads", "internal/cloudtest",
	},
		"only the API, image downloads and the client of an external scheduler speak HTTP"},
}

// impure is what the pure core must not import, nor anything below it: no I/O, goroutine, log or chance.
var impure = []string{
	"os", "syscall", "io/ioutil", "net", "log", "math/rand", "crypto/rand", "hash/maphash", "sync",
	"context", "runtime",
}

// harmless is what it may import all the same.
var harmless = []string{"net/netip"}

// clocks are the functions of package time that read the clock or wait for it.
var clocks = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTicker", "NewTimer"}

// isPure reports whether a room belongs to the pure core.
func isPure(room string) bool {
	return room == "spec" || room == "spec/stack" || room == "cluster/state" || under(room, "planner")
}

func TestImportPolicy(t *testing.T) {
	for _, file := range sourceFiles(t) {
		checkFile(t, file)
	}
}

// sourceFiles lists the Go files of the module without tests, relative to its root.
func sourceFiles(t *testing.T) (files []string) {
	err := filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		ignored := strings.HasPrefix(entry.Name(), ".") || entry.Name() == "testdata" || entry.Name() == "node_modules"
		if entry.IsDir() && path != "../.." && ignored {
			return fs.SkipDir
		}
		if entry.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		files = append(files, strings.TrimPrefix(filepath.ToSlash(path), "../../"))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(files) < 20 {
		t.Fatalf("looked at %d files only: the walk is broken", len(files))
	}
	return files
}

func checkFile(t *testing.T, file string) {
	dir := file[:max(strings.LastIndexByte(file, '/'), 0)]
	if strings.HasPrefix(dir, "internal/") || strings.HasPrefix(dir, "examples") {
		return
	}
	room, ok := roomOf(dir)
	if !ok {
		t.Errorf("%s: folder %q is in no room of the policy", file, dir)
		return
	}
	parsed, err := parser.ParseFile(token.NewFileSet(), "../../"+file, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Error(err)
		return
	}
	for _, spec := range parsed.Imports {
		checkImport(t, file, room, importPath(spec))
	}
	if isPure(room) {
		for _, found := range impurities(parsed) {
			t.Errorf("%s: %s is pure and may not use %s", file, room, found)
		}
	}
}

func checkImport(t *testing.T, file, room, path string) {
	if path == module+"internal/platform" && !isPure(room) {
		return // It stands in for package syscall, and is open to the same rooms.
	}
	if inside, ok := strings.CutPrefix(path, module); ok {
		target, ok := roomOf(inside)
		if !ok || target != room && !slices.Contains(rooms[room], target) {
			t.Errorf("%s: %s may not import %s", file, room, inside)
		}
		return
	}
	for _, rule := range outside {
		if under(path, rule.path) && !slices.Contains(rule.rooms, room) {
			t.Errorf("%s: %s may not import %s: %s", file, room, path, rule.why)
		}
	}
}

// impurities names the packages and the clocks that a file of the pure core uses and must not.
func impurities(file *ast.File) []string {
	var found []string
	clock := "" // what the file calls package time
	for _, spec := range file.Imports {
		path := importPath(spec)
		switch {
		case slices.ContainsFunc(impure, func(root string) bool { return under(path, root) }) &&
			!slices.Contains(harmless, path):
			found = append(found, path)
		case path == "time" && spec.Name != nil:
			clock = spec.Name.Name
		case path == "time":
			clock = "time"
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok && slices.Contains(clocks, s.Sel.Name) {
			if x, ok := s.X.(*ast.Ident); ok && x.Name == clock {
				found = append(found, "time."+s.Sel.Name)
			}
		}
		return true
	})
	return found
}

func TestImpurities(t *testing.T) {
	for body, want := range map[string]string{
		`import "math/rand/v2"`:                               "[math/rand/v2]",
		`import "crypto/rand"`:                                "[crypto/rand]",
		`import "log/slog"`:                                   "[log/slog]",
		`import "net/netip"`:                                  "[]",
		`import "time"; var now = time.Now()`:                 "[time.Now]",
		`import "time"; var now = time.Now`:                   "[time.Now]",
		`import clock "time"; var _ = clock.Since(t)`:         "[time.Since]",
		`import "time"; var later = t.After(time.Unix(0, 0))`: "[]",
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; "+body, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(impurities(file)); got != want {
			t.Errorf("%s: found %s, want %s", body, got, want)
		}
	}
}

func importPath(spec *ast.ImportSpec) string {
	path, _ := strconv.Unquote(spec.Path.Value)
	return path
}

// roomOf returns the innermost room that dir lies in.
func roomOf(dir string) (string, bool) {
	for d := dir; ; {
		if _, ok := rooms[d]; ok {
			return d, true
		}
		i := strings.LastIndexByte(d, '/')
		if i < 0 {
			return "", false
		}
		d = d[:i]
	}
}

func under(path, root string) bool { return path == root || strings.HasPrefix(path, root+"/") }
