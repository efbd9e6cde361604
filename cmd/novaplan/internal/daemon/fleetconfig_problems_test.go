package daemon

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
)

func TestMemberSaysWhatItLacksForTheFleetsBlocks(t *testing.T) {
	dir := t.TempDir()
	path, local := filepath.Join(dir, "server.hcl"), filepath.Join(dir, "local.exe")
	text := fmt.Sprintf("data_dir = \"data\"\nrepository {\nurl = \"a.git\"\ngpg_home = %q\n}\n"+
		"notify \"page\" {\ncommand { program = %[1]q }\n}\n", local)
	for _, file := range []string{path, local} {
		if err := os.WriteFile(file, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	conf, _, diags := config.Read(path)
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	node, err := cluster.Open(t.Context(), conf.DataDir, cluster.Options{Create: true, Mode: state.Sim, Fleet: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	s := &server{
		conf: conf, node: node, sealer: &sealer{conf: conf}, log: slog.New(slog.DiscardHandler),
		receivers: make(chan []notify.Receiver, 1),
	}
	s.openFleetConfig()
	lacks := []string{"signatures of commits without " + local, "can't run " + local, "its spec_dir is ignored"}
	for _, isLacking := range []bool{false, true} {
		said := strings.Join(s.fleetConfigProblems(), "\n")
		for _, lack := range lacks {
			if strings.Contains(said, lack) != isLacking {
				t.Errorf("lacking: %t, looked for %q in:\n%s", isLacking, lack, said)
			}
		}
		_, conf.SpecDir = os.Remove(local), dir
	}
}
