//go:build lab

package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestMoveIntoModule moves a running guest into a module, rebuilds the record from its stamp, and moves it out again.
func TestMoveIntoModule(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const (
		plain    = "instance.web"
		inModule = `module.team["a/b.c"].instance.web`
		block    = "instance \"web\" {\n  flavor = flavor.tiny\n  image = image.linux\n  pool = pool.shared\n}\n"
	)
	f := newCounterFleet(t, 3, block)
	f.apply()
	was, counts := f.instance(plain), f.ticks(plain)
	if err := os.Mkdir(filepath.Join(f.dir, "team"), 0o700); err != nil {
		t.Fatal(err)
	}
	f.write("team/team.np.hcl", `variable "of" {}
instance "web" {
  flavor = var.of.flavor
  image  = var.of.image
  pool   = var.of.pool
}`)
	f.write("instances.np.hcl", `module "team" {
  source   = "./team"
  for_each = toset(["a/b.c"])
  of       = { flavor = flavor.tiny, image = image.linux, pool = pool.shared }
}
moved {
  from = `+plain+`
  to   = `+inModule+`
}`)
	f.apply()
	f.settled()

	if err := os.RemoveAll(filepath.Join(f.dir, ".novaplan")); err != nil {
		t.Fatal(err)
	}
	f.run("takeover", "-auto-approve").ok().says("Taken over")
	f.settled()
	if is := f.instance(inModule); is.UUID != was.UUID || is.Host != was.Host {
		t.Errorf("it was %+v and is %+v", was, is)
	}

	f.write("instances.np.hcl", block+"moved {\n  from = "+inModule+"\n  to = "+plain+"\n}\n")
	f.apply()
	f.settled()
	f.ranOn(counts)
}
