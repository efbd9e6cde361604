package hypervisor_test

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestMountsReachingAFolder(t *testing.T) {
	mounts := hypervisor.ParseMounts(`proc /proc proc rw 0 0
/dev/a / root rw 0 0
/dev/b /srv/media/old hidden rw 0 0
/dev/c /srv/media media rw,nosuid 0 0
/dev/d /srv/media/my\040films films rw 0 0
/dev/e /srv/media2 other rw 0 0
`)
	for folder, want := range map[string][]string{
		"/srv/media":            {"media", "films"},
		"/srv/media/old":        {"media"},
		"/srv/media/my films/a": {"films"},
		"/srv/med":              {"root"},
		"/proc/1":               {"proc"},
	} {
		var got []string
		for _, m := range mounts.Reaching(folder) {
			got = append(got, m.Type)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s is on %v, want %v", folder, got, want)
		}
	}
}

func FuzzParseMounts(f *testing.F) {
	f.Add("/dev/a / ext4 rw 0 0\nb /srv/a\\040b nfs4 rw,nosuid 0 0\n", "/srv/a b/c")
	f.Fuzz(func(t *testing.T, text, folder string) {
		if len(hypervisor.ParseMounts(text).Reaching(folder)) == 0 {
			t.Error("no mount has the folder")
		}
	})
}
