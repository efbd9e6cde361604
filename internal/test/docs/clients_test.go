package docs

import (
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// These guides run with Debian's clients, and without the settings of whoever runs the test.

func TestOpenStackGuide(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	client := cloudtest.Program(t, "openstack", "python3-openstackclient")
	runGuide(t, textBefore(t, "docs/clients/openstack.md", "## Horizon"), 15,
		"unset ${!OS_*}; openstack() { "+client+` "$@"; }`)
}

func TestEC2Guide(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	client := cloudtest.Program(t, "aws", "awscli")
	runGuide(t, textOf(t, "docs/clients/ec2.md"), 15, "unset ${!AWS_*}; aws() { "+client+` "$@"; }`)
}
