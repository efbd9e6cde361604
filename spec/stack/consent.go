package stack

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// CheckConsent returns the settings in a tenant's part that its quota doesn't allow. As many cases of each kind as
// before has are kept, even under other addresses, and the rest is refused. pool is the fleet's default pool.
func CheckConsent(q *spec.Quota, pool spec.Address, before, part *spec.Spec) (refused, kept []Conflict) {
	wanted := findBreaches(q, pool, part)
	if len(wanted) == 0 {
		return nil, nil
	}
	type place struct {
		address spec.Address
		what    string
	}
	had, room := map[place]bool{}, map[string]int{}
	for _, b := range findBreaches(q, pool, before) {
		had[place{b.address, b.what}] = true
		room[b.what]++
	}
	var same, others []breach
	for _, b := range wanted {
		if had[place{b.address, b.what}] {
			same = append(same, b)
		} else {
			others = append(others, b)
		}
	}
	told := map[place]bool{} // Each block is refused once, and each kind is kept once.
	for _, b := range append(same, others...) {
		list, key := &kept, place{what: b.what}
		room[b.what]--
		if room[b.what] < 0 {
			list, key.address = &refused, b.address.Block()
		}
		if !told[key] {
			told[key] = true
			(*conflicts)(list).add(b.address, b.source, "Quotas are set in the folder that has the hosts.",
				"%s %s, which needs %s in quota %q", b.address, b.what, b.needs, q.Stack)
		}
	}
	return refused, kept
}

// breach is something that a block does, and the setting of the quota that would allow it.
type breach struct {
	address     spec.Address
	source      spec.Source
	what, needs string
}

// breachFinder is one run of findBreaches.
type breachFinder struct {
	quota   *spec.Quota
	pool    spec.Address
	address spec.Address // of the block at hand
	source  spec.Source
	found   []breach
}

func findBreaches(q *spec.Quota, pool spec.Address, s *spec.Spec) []breach {
	f := breachFinder{quota: q, pool: pool}
	if !q.Allows(spec.QuotaShare) {
		f.checkSharings(s)
	}
	for _, n := range s.Networks {
		f.address, f.source = n.Address, n.Source
		switch name, id := n.PhysicalNetwork, n.SegmentationID; {
		case id != 0 && !q.GrantsVLAN(name, id):
			f.add(fmt.Sprintf("is in VLAN %d of %s", id, name),
				fmt.Sprintf("network_vlan_ranges = [%q]", spec.VLANRange{PhysicalNetwork: name, First: id, Last: id}))
		case id == 0 && name != "" && !slices.Contains(q.PhysicalNetworks, name):
			f.add("is on the physical network "+name, fmt.Sprintf("physical_networks = [%q]", name))
		}
	}
	for _, g := range s.Groups {
		f.address, f.source = g.Address, g.Source
		f.checkUpdate(g.Update)
	}
	for _, image := range s.Images {
		f.address, f.source = image.Address, image.Source
		if image.Precache != nil {
			for _, pool := range image.Precache.Pools {
				f.checkPool("is precached in", pool)
			}
		}
	}
	for _, v := range s.Volumes {
		f.address, f.source = v.Address, v.Source
		f.checkPool("is in", v.Pool)
		f.checkBackup(v.BackupSubject())
		f.checkDuration("trash_retention", v.TrashRetention, spec.DefaultTrashRetention, spec.QuotaMaxRetention)
	}
	for i := range s.Instances {
		f.checkInstance(&s.Instances[i])
	}
	return f.found
}

func (f *breachFinder) add(what, needs string) {
	f.found = append(f.found, breach{f.address, f.source, what, needs})
}

func (f *breachFinder) checkSharings(s *spec.Spec) {
	check := func(a spec.Address, name string, at spec.Source, sharing spec.Sharing) {
		f.address, f.source = a, at
		if sharing.Shares(a) {
			f.add(fmt.Sprintf("is shared as the %s %q", a.Kind(), name), "share = true")
		}
	}
	for _, b := range s.Flavors {
		check(b.Address, b.Name, b.Source, b.Sharing)
	}
	for _, b := range s.Images {
		check(b.Address, b.Name, b.Source, b.Sharing)
	}
	for _, b := range s.Networks {
		check(b.Address, b.Name, b.Source, b.Sharing)
	}
	for _, b := range s.Groups {
		check(b.Address, b.Name, b.Source, b.Sharing)
	}
	for _, b := range s.Keypairs {
		check(b.Address, b.Name, b.Source, b.Sharing)
	}
	for _, b := range s.SecurityGroups {
		check(b.Address, b.Name, b.Source, b.Sharing)
	}
}

func (f *breachFinder) checkInstance(in *spec.Instance) {
	f.address, f.source = in.Address, in.Source
	f.checkPool("has its disks in", in.Pool)
	f.checkDuration("trash_retention", in.TrashRetention, spec.DefaultTrashRetention, spec.QuotaMaxRetention)
	f.checkDuration("shutdown_timeout", in.ShutdownTimeout, spec.DefaultShutdownTimeout, spec.QuotaMaxTimeout)
	f.checkUpdate(in.Update)
	if in.Ready != nil {
		f.checkDuration("ready timeout", in.Ready.Timeout, spec.DefaultReadyTimeout, spec.QuotaMaxTimeout)
	}
	if in.Ready.UsesNetwork() && !f.quota.Allows(spec.QuotaNetworkChecks) {
		f.add("has the servers connect to its guest", "network_checks = true")
	}
	if most, limited := f.quota.Limit(spec.QuotaMaxPriority); limited && int64(in.Priority) > most {
		f.add(fmt.Sprint("has a priority of ", in.Priority), fmt.Sprint("max_priority = ", in.Priority))
	}
	if in.KeepsOld() {
		f.checkDuration("resize window", in.Resize.Window, spec.DefaultResizeWindow, spec.QuotaMaxRetention)
	}
	f.checkBackup(in)
	f.checkReplica(in.Replica)
}

// checkReplica allows every tenant the default interval. Shorter ones are bounded like those of backups.
func (f *breachFinder) checkReplica(r *spec.Replica) {
	if r == nil {
		return
	}
	seconds, _ := f.quota.Limit(spec.QuotaMinBackupInterval)
	if least := min(time.Duration(seconds)*time.Second, spec.DefaultReplicaInterval); r.Interval < least {
		f.add("updates its replica every "+brief(r.Interval), "a min_backup_interval below "+brief(least))
	}
	const backupsPerComparison = 24 // A comparison reads all of the disks, on two hosts.
	if least := min(time.Duration(seconds)*time.Second, time.Hour); r.ComparePeriod()/backupsPerComparison < least {
		f.add("compares its replica every "+brief(r.ComparePeriod()), "a min_backup_interval below "+brief(least))
	}
}

func (f *breachFinder) checkBackup(in *spec.Instance) {
	if in.Backup == nil {
		return
	}
	f.checkPool("has its backups in", in.Backup.Pool)
	if in.Backup.Folder != "" && !f.quota.Allows(spec.QuotaBackupFolders) {
		f.add("has its backups on the servers' disks", "backup_folders = true")
	}
	if in.Backup.Bucket+in.Backup.CopyTo != "" && !f.quota.Allows(spec.QuotaBackupBuckets) {
		f.add("has its backups in a bucket", "backup_buckets = true")
	}
	seconds, _ := f.quota.Limit(spec.QuotaMinBackupInterval)
	if least := time.Duration(seconds) * time.Second; in.Backup.Interval < least {
		f.add("is backed up every "+brief(in.Backup.Interval), "a min_backup_interval below "+brief(least))
	}
}

func (f *breachFinder) checkUpdate(u *spec.Update) {
	if u != nil {
		f.checkDuration("min_healthy_time", u.MinHealthyTime, spec.DefaultMinHealthyTime, spec.QuotaMaxTimeout)
	}
}

func (f *breachFinder) checkPool(verb string, pool spec.Address) {
	if pool != "" && pool != f.pool && !slices.Contains(f.quota.Pools, pool) {
		f.add(verb+" "+string(pool), fmt.Sprintf("pools = [%s]", pool))
	}
}

// checkDuration always allows an attribute's default, because OpenStack and EC2 clients can't choose another value.
func (f *breachFinder) checkDuration(name string, d, standard time.Duration, term spec.Resource) {
	seconds, limited := f.quota.Limit(term)
	if most := max(standard, time.Duration(seconds)*time.Second); limited && d > most {
		f.add(fmt.Sprintf("has a %s of %s", name, brief(d)), fmt.Sprintf("a %s above %s", term, brief(most)))
	}
}

func brief(d time.Duration) string {
	return strings.Replace(strings.Replace(d.String(), "m0s", "m", 1), "h0m", "h", 1)
}
