package attention

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
)

// AfterRestore returns what is left to do for a restored record, in order. servers is the number of members, or 0 for
// the record of a folder. The list ends with the last hold.
func AfterRestore(st state.State, servers int) []*Item {
	f := &finder{Input: Input{State: st}, byKey: map[Key]*Item{}}
	f.addRestored(servers)
	return f.Items
}

func (f *finder) addRestored(servers int) {
	st := f.State
	if st.Restoration == nil {
		return
	}
	step := func(applies bool, detail, problem, remedy string) {
		if applies {
			f.add(keyOf(Restored, "record", detail), problem, remedy).Severity = info
		}
	}
	isNew := st.Restoration.NewServers
	step(st.Restoration.NewAuthority, "authority", "the certificate authority is new",
		"replace every ca.pem and client certificate, also in scripts, and let everybody log in again")
	step(isNew, "settings", "an archive lacks what is local to a server",
		"put back the local settings of server.hcl, and the programs and files that they name")
	step(isNew, "revocations", "tokens and certificates that were revoked since the archive are valid again",
		"revoke them again; "+advise.Command("token list")+" lists the tokens")
	step(isNew && servers < 3, "servers", "the restored cluster survives the loss of no server",
		"join servers until there are three")
	if st.Restoration.NeedsTakeover() {
		f.add(keyOf(Restored, "record", "takeover"), "the hosts may have guests that the restored record lacks",
			"run "+advise.Command("takeover")+" in the fleet's current folder")
	}
	step(isNew, "stops", "the stops recorded since the archive are lost, so an apply would start those guests",
		"record them again with "+advise.Command("stop -record %s", "NAME"))
	step(st.Backups.Len() > 0 || hasPlaceForBackups(st), "backups",
		"the backups since the archive aren't listed, so a restore would take an older one",
		"run "+advise.Command("backup scan %s", "PLACE")+" for each folder, pool or bucket with backups")
	for _, tenant := range st.Restoration.Held {
		f.addHeldStack(tenant, servers)
	}
}

// deferToTakeover corrects the items that compare a guest with a restored record. Until the takeover, a guest that has
// moved since the archive looks lost, and advice to rebuild or resolve it would mislead.
func (f *finder) deferToTakeover() {
	if !f.State.Restoration.NeedsTakeover() {
		return
	}
	for _, item := range f.Items {
		isAboutRecord := slices.Contains([]Kind{DiskLost, GuestDown, Frozen, Drift}, item.Kind)
		if !isAboutRecord || spec.Address(item.Subject).Kind() != "instance" {
			continue
		}
		item.Remedy = "first run " + advise.Command("takeover") + ", because the restored record may be out of date"
		if item.Severity == critical && item.Kind != Frozen {
			item.Severity = warning
		}
	}
}

func (f *finder) addHeldStack(tenant string, servers int) {
	st := f.State
	name := st.StackName(tenant)
	problem := "it is held, because its spec is that of " + st.Restoration.AsOf.UTC().Format(time.DateTime) +
		" UTC: nothing is repaired, evacuated or backed up"
	if tenant == "" && len(st.Tenants()) > 0 {
		problem += " in any stack"
	}
	remedy := "run " + advise.Command("apply") + " in its current folder"
	switch resume := advise.Command("stacks resume %s", name); {
	case st.OwnedByAPI(tenant):
		problem, remedy = problem+", and its clients' requests wait", "check its servers, and run "+resume
	case servers > 0:
		remedy += "; if the archived spec is still right, " + resume
	}
	item := f.add(keyOf(Restored, "stack "+name, ""), problem, remedy)
	item.Tenant = tenant
	if servers == 0 && f.Drift == nil {
		item.Severity = info // Nothing would be repaired here anyway.
	}
}

func hasPlaceForBackups(st state.State) bool {
	for i := range st.Whole().Instances {
		if st.Whole().Instances[i].Backup.HasPlace() {
			return true
		}
	}
	return false
}
