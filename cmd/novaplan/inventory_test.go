package main

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

//tier:race all
func TestRealProgramsReadInventories(t *testing.T) {
	tier.Of(t, tier.CI)
	folder, err := exec.Command("../../packaging/testdata/prometheus", "path").Output()
	if err != nil {
		tooltest.Missing(t, "Prometheus", "install-ci")
	}
	if _, err := exec.LookPath("ansible-inventory"); err != nil {
		tooltest.Missing(t, "Ansible", "install-ci")
	}
	tooltest.Need(t, "ssh", "jq", "curl")
	params := realTimeParams("testdata/readers/inventory.txtar")
	setUp := params.Setup
	params.Setup = func(e *testscript.Env) error {
		e.Setenv("PROMETHEUS", filepath.Join(strings.TrimSpace(string(folder)), "prometheus"))
		return setUp(e)
	}
	testscript.Run(t, params)
}
