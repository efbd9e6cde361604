package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

// equivalent is novaplan's answer to commands of Terraform, Incus, virsh, Proxmox and OpenStack.
type equivalent struct {
	typed  string // the commands without their program, separated by commas
	answer string // a command of novaplan stands in braces
}

// listing is the only answer that is carried out. Every other command differs from its namesakes in what it asks,
// edits or destroys, so the user types it.
const listing = "{status} shows the hosts, guests and volumes"

// equivalents is the table behind docs/start/other-tools.md. The longest match wins. The word server, with which
// OpenStack's commands begin, may stand before any entry.
var equivalents = []equivalent{
	{"list, ls, ps, hosts, instances, host list, host ls, state list, cluster list, hypervisor list, volume list",
		listing},
	{"server list", "{status} lists the guests, and {operator raft list} novaplan's own servers"},
	{"refresh, state", "every {plan} and {status} reads the hosts anew, and the record is never edited by hand"},
	{"info, dominfo, domifaddr, why, state show, server show",
		"{status GUEST -o wide} shows a guest, and {explain GUEST} says why it is where it is"},
	{"nodeinfo, host show", "{status -o wide} shows the hosts and their pools, and {doctor} checks them"},
	{"get, providers", "nothing has to be prepared; begin with {plan}"},
	{"workspace", "each folder is a fleet or a stack of its own, and {apply -chdir DIR} applies another"},
	{"project", "a project is a stack; {stacks list} lists them"},
	{"server event", "{history GUEST} lists what has happened to a guest"},
	{"import", "{adopt HOST} takes over guests that exist, and {takeover} rebuilds a lost record"},

	{"admin init", "{init -from local} writes a first spec for this machine"},
	{"launch, create, define, boot, run, new, up",
		"add an instance block to the spec, then {apply}; {init -from local} writes a first one"},
	{"delete, rm, remove, undefine, terminate, down", "remove the block of the instance, then {apply}"},
	{"state rm",
		"a removed block in place of the instance's lets the guest go on unmanaged; see {schema removed}"},
	{"destroy", "{stop GUEST} shuts a guest down, and {destroy -target GUEST} terminates it"},
	{"undo", "{undelete GUEST} brings a deleted guest back, and {rollback} an earlier spec"},
	{"server restore", "{undelete GUEST} brings a deleted guest back, and {server -restore FILE} a lost cluster"},
	{"rename, domrename, mv, state mv", "rename the block and add a moved block, then {apply}"},
	{"edit, set, config, dumpxml", "edit the block of the instance, then {apply}; {schema instance} lists its keys"},
	{"resize, setmem, setvcpus, blockresize, disk resize",
		"write another flavor, or vcpus, ram or disk, in the block of the instance, then {apply}"},
	{"resize-confirm, resize confirm", "{confirm GUEST} makes a resize permanent"},
	{"resize-revert, resize revert", "{revert GUEST} takes a resize back"},
	{"taint, reinstall, server rebuild", "{rebuild GUEST} gives a guest a new root disk"},

	{"exec, shell, enter, guest exec, server ssh", "{ssh GUEST} logs in, and {ssh GUEST COMMAND} runs a command"},
	{"terminal, log, logs", "{console GUEST} connects to the serial port, and {console -log GUEST} prints it"},
	{"server start, server run", "{start GUEST} starts a guest, and {server} runs a server of novaplan"},
	{"shutdown, poweroff, halt, server stop", "{stop GUEST} shuts a guest down"},
	{"restart, reset, server reboot", "{reboot GUEST} restarts a guest, and {reboot -hard GUEST} resets it"},
	{"pause, suspend, managedsave",
		`write state = "paused" or "suspended" in the block of the instance, then {apply}`},
	{"resume, unpause", "{start GUEST} resumes a paused or suspended guest"},
	{"rescue, unrescue", `write state = "rescued" or "running" in the block of the instance, then {apply}`},
	{"shelve, unshelve", `write state = "shelved" or "running" in the block of the instance, then {apply}`},
	{"lock, unlock", `write locked = "REASON" in the block of the instance or remove it, then {apply}`},

	{"snapshot create, snapshot take, snapshot add, snapshot-create, snapshot-create-as",
		"{snapshot GUEST -all-disks -name NAME} takes a snapshot"},
	{"snapshot restore, snapshot revert, snapshot rollback, snapshot-revert",
		"{restore GUEST -snapshot NAME} goes back to a snapshot"},
	{"snapshots, snapshot ls, snapshot-list, listsnapshot", "{snapshot list} lists the snapshots"},
	{"snapshot rm, snapshot-delete, delsnapshot", "{snapshot delete NAME} moves a snapshot to the trash"},
	{"clone, copy", "{snapshot GUEST -all-disks -name NAME}, then {restore instance.COPY -snapshot NAME}"},
	{"publish, template, server image create", "{snapshot GUEST -name NAME} makes an image of a root disk"},
	{"backup create, backup-begin, vzdump", "{backup GUEST} backs a guest up"},
	{"backup restore, qmrestore", "{restore GUEST} brings a backup back"},

	{"image", "an image is a block of the spec; {schema image} shows what it takes"},
	{"volume, disk, storage volume, attach-disk, server add volume",
		"add a volume block, and an attach block to the instance, then {apply}; see {schema volume}"},
	{"storage, pool-list, vol-list", "a pool is a block of the spec; {pool usage} lists the pools and what fills them"},
	{"network, net-list, attach-interface",
		"a network is a block of the spec, which an instance names in a nic block; see {schema network}"},
	{"flavor, profile", "a flavor is a block of the spec; {schema flavor} shows what it takes"},

	{"move, live-migration, server migrate", "{migrate GUEST} moves a guest to another host"},
	{"evacuate, host evacuate, cluster evacuate, host drain, maintenance",
		"{drain HOST} empties a host that runs, and {fence HOST} frees the guests of a dead one"},
	{"cordon, disable", `write mode = "cordon" in the block of the host, then {apply}; {drain HOST} empties it`},
	{"uncordon, undrain, enable, cluster restore", "{drain -undo HOST} lets a host accept guests again"},
	{"host delete, host remove, host rm", "{drain HOST}, then remove the block of the host and {apply}"},
}

// findEquivalent returns the answer to the longest command with which words begin, and the number of its words.
func findEquivalent(words []string) (answer string, length int) {
	for _, prefix := range []string{"", "server "} {
		for _, e := range equivalents {
			for typed := range strings.SplitSeq(e.typed, ", ") {
				want := strings.Fields(prefix + typed)
				if len(want) > length && len(want) <= len(words) && slices.Equal(want, words[:len(want)]) {
					answer, length = e.answer, len(want)
				}
			}
		}
	}
	return answer, length
}

// spellOut returns an answer as a user reads it.
func spellOut(answer string) string {
	return strings.NewReplacer("{", "novaplan ", "}", "").Replace(answer)
}

// translate turns another tool's listing into status, and answers its other commands with a usage error. It precedes
// the parsing of flags, since those are the other tool's too. It leaves commands alone that take operands, which may be
// anybody's names; see withEquivalent. args are those of cli.NormalizeFlags.
func translate(root *cobra.Command, args []string) ([]string, error) {
	cmd, _, err := root.Find(args)
	if err != nil || strings.Contains(cmd.Use, " ") {
		return args, nil
	}
	at, words := cli.FindWords(cmd, args)
	answer, length := findEquivalent(words)
	switch {
	case length < len(strings.Fields(cmd.CommandPath())): // No word beyond the command's own has matched.
		return args, nil
	case answer != listing || words[0] == "server":
		return nil, unknownCommand(root, words[:length]...)
	}
	args = slices.Clone(args)
	for _, i := range slices.Backward(at[:length]) {
		args = slices.Delete(args, i, i+1)
	}
	return slices.Insert(args, 0, "status"), nil
}

// withEquivalent adds the answer to another tool's command, if words are one, to the error about a name not found.
func withEquivalent(err error, words ...string) error {
	if answer, length := findEquivalent(words); length == len(words) {
		if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeNotFound {
			e.Detail = []string{fmt.Sprintf("If you meant another tool's %s: %s.", strings.Join(words, " "),
				spellOut(answer))}
		}
	}
	return err
}
