//go:build lab

package labtest

import (
	"os/exec"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// The demo's lab is a folder that has outlived a reboot, and another lab has its subnet now.
func TestDemoDownRemovesOnlyTheDemo(t *testing.T) {
	tier.Of(t, tier.CI)
	const script = `
		mkdir "$1/examples"
		cp -r ../../../examples/{demo,lab} "$1/examples"
		cd -P "$1"
		export NOVAPLAN_LAB_ROOT=$PWD/changed-since
		mkdir -p .demo root/{labs/{demo,demo-1},release,clients,guest,cache}
		touch .demo/notes root/notes
		before=$(find . | sort)

		lab=root/labs/demo-$(cksum <<<"$PWD/examples" | cut -d ' ' -f 1)
		subnet=$(cut -d . -f 3 <<<"$2")
		mkdir "$lab" .demo/{quickstart,heard,server}
		echo "$subnet" >"$lab/subnet"
		echo "$PWD/root" >.demo/lab-root
		examples/demo down
		examples/demo down
		diff <(echo "$before") <(find . | sort)
		ip link show "npl$subnet"`
	if out, err := exec.Command("bash", "-ec", script, "-", t.TempDir(), Up(t, 1).Subnet).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
