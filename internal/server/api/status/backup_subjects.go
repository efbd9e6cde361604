package status

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// keepSubjects narrows backups to the addresses that words stand for; see wire.BackupFilter.Of. It keeps either all
// backups of an address or none, so that a client can tell which addresses it has yet to ask for. Without words it
// keeps all.
func keepSubjects(all []*state.Backup, words []string) []*state.Backup {
	if len(words) == 0 {
		return all
	}
	asked := map[string]bool{}
	for _, word := range words {
		asked[strings.TrimPrefix(string(spec.Address(word).Local()), "backup.")] = true
	}
	delete(asked, "") // It would be the name of every volume's guest.
	isMeant := map[spec.Address]bool{}
	for _, b := range all {
		meant, known := isMeant[b.Instance]
		isMeant[b.Instance] = meant || !known && namesAddress(asked, b.Instance) || namesBackup(asked, b)
	}
	return slices.DeleteFunc(all, func(b *state.Backup) bool { return !isMeant[b.Instance] })
}

// namesAddress reports whether one of the words is a spelling of an address, or its block, or one of its modules.
func namesAddress(words map[string]bool, a spec.Address) bool {
	local := string(a.Local())
	for i := range local {
		if (local[i] == '.' || local[i] == '[') && words[local[:i]] {
			return true
		}
	}
	return words[local] || words[a.Short()] || words[strings.ReplaceAll(a.Short(), `"`, "")]
}

// namesBackup reports whether one of the words is a backup's ID, the name that its guest had, or one of its volumes.
func namesBackup(words map[string]bool, b *state.Backup) bool {
	if stack := b.Instance.Tenant(); stack != "" && words[b.Guest.Name+"."+stack] {
		return true
	}
	return words[b.ID] || words[b.Guest.Name] || slices.ContainsFunc(b.Disks, func(d state.BackupDisk) bool {
		return d.Volume != "" && words[string(spec.Address(d.Name).Local())]
	})
}
