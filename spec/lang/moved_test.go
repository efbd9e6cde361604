package lang

import (
	"strings"
	"testing"
)

// Instances and volumes may swap names. A moved block's source address refers to its previous owner, even if it is
// still in the spec.
func TestMovesOfNamesThatAreInUse(t *testing.T) {
	const fleet = `
flavor "s" {
  vcpus = 1
  ram   = 512
}
image "i" { source = "i.qcow2" }
volume "data" { size = 1 }
volume "data_old" { size = 1 }
instance "db" {
  flavor = flavor.s
  image  = image.i
}
instance "db_old" {
  flavor = flavor.s
  image  = image.i
}
instance "vm" {
  count  = 2
  flavor = flavor.s
  image  = image.i
}
`
	move := func(from, to string) string { return "moved {\n  from = " + from + "\n  to   = " + to + "\n}\n" }
	gone := func(from string) string { return "removed {\n  from    = " + from + "\n  destroy = true\n}\n" }
	for name, c := range map[string]struct{ blocks, wrong string }{
		"promoted": {move("instance.db", "instance.db_old") + move("instance.db_new", "instance.db"),
			""},
		"promoted, told first": {move("instance.db_new", "instance.db") + move("instance.db", "instance.db_old"),
			""},
		"a volume": {move("volume.data", "volume.data_old") + move("volume.data_new", "volume.data"),
			""},
		"exchanged": {move("instance.db", "instance.db_old") + move("instance.db_old", "instance.db"),
			""},
		"in place of another one": {move("instance.db_new", "instance.db") + gone("instance.db"), ""},
		"out of a list": {move("instance.vm[1]", "instance.db") + move("instance.vm[2]", "instance.vm[1]"),
			""},
		"out of a list, again": {move("instance.vm[1]", "instance.db") + move("instance.vm[1]", "instance.db_old"),
			""},
		"to nowhere": {move("instance.db", "instance.gone"), "still in the spec"},
		"to two": {move("instance.db", "instance.db_old") + move("instance.db", "instance.vm[0]"),
			"moved twice"},
		"removed, and still there": {gone("instance.db"), "still in the spec"},
	} {
		_, diags := load(t, map[string]string{"a.np.hcl": fleet + c.blocks}, Options{})
		if c.wrong == "" && diags.HasErrors() || c.wrong != "" && !strings.Contains(diags.Error(), c.wrong) {
			t.Errorf("%s: %v, want %q", name, diags, c.wrong)
		}
	}
}
