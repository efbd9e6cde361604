package operator

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/archive"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/durable"
)

// withdrawArchive durably removes the archive of a failed move, even if it was already committed. The folder's record
// stays in use, so servers started from the archive would be a second owner of the same hosts.
func withdrawArchive(file string, cause error) error {
	err := os.Remove(file)
	if err == nil {
		err = durable.SyncFolder(file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w; the folder keeps the fleet, so %s must not be used: remove it (%w)", cause, file, err)
	}
	return fmt.Errorf("%w; nothing moved, the folder keeps the fleet", cause)
}

// adviseOnKey says where the key of the fleet's secrets is, if it has any.
func adviseOnKey(st state.State) string {
	path, err := seal.Path(st.ClusterID)
	if err != nil {
		return ""
	}
	if _, err := os.Stat(path); err != nil && !secrets.InRecord(st) {
		return ""
	}
	return "\nThe fleet's secrets are sealed with " + path + ", on the machine that applied it.\n" +
		"Copy that key to every server, and name it as secrets_key in server.hcl. With another key, user data, " +
		"fence devices\n" +
		"and Ceph fail until the folder is applied again.\n"
}

// AdviseOnMove says what else servers need of the machine that has kept a record, or returns "".
func AdviseOnMove(st state.State) string { return adviseOnImages(st) + adviseOnBackups(st) }

// adviseOnImages lists the images that are local files, if there are any.
func adviseOnImages(st state.State) string {
	var files []string
	for _, image := range st.Whole().Images {
		if filepath.IsAbs(image.Location) {
			files = append(files, image.Location)
		}
	}
	if len(files) == 0 {
		return ""
	}
	return "\nThe servers don't have these images yet. Once they run, apply from this machine, which uploads " +
		"them:\n  " + strings.Join(files, "\n  ") + "\n"
}

// adviseOnBackups describes the server setup needed to continue backups to folders, if there are any.
func adviseOnBackups(st state.State) string {
	folders := map[string]bool{}
	if st.Desired != nil {
		for in := range st.Desired.Spec.BackupSubjects {
			if in.Backup.Folder != "" {
				folders[state.FolderStore(in.Backup.Folder, in.Address.Tenant()).Folder] = true
			}
		}
	}
	for _, b := range st.Backups.All() {
		if b.Store.Folder != "" {
			folders[b.Store.Folder] = true
		}
	}
	if len(folders) == 0 {
		return ""
	}
	return "\nBackups and restores will fail unless server.hcl sets backup_dir, and these folders are below it, with " +
		"their files:\n  " + strings.Join(slices.Sorted(maps.Keys(folders)), "\n  ") +
		"\nA relative one is then relative to backup_dir, and no longer to the spec.\n"
}

const moveLong = `Move saves a folder's record to an archive for new servers, and closes the record for good.
Commands in the folder go to those servers afterwards. Guests keep running.

With -with-key, the archive also has the folder's secrets key. It is then all that novaplan server init -from needs on
the first server; delete it afterwards. For servers that you set up by hand, give the archive to novaplan server
-restore, and copy the key yourself.

To take the move back before any server has started, remove the file "moved" in .novaplan.`

func newMove(c *cli.Context) *cobra.Command {
	var m move
	cmd := &cobra.Command{
		Use:     "move [DIR] -to ADDRESS -out FILE",
		Short:   "Move the record of a folder to servers",
		Long:    moveLong,
		Example: "  novaplan operator move -to https://alpha.example.org:8440 -out fleet.snapshot -with-key",
		Args:    cli.MaxArgs(1, "one folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if m.to == "" || m.file == "" {
				return cli.UsageError(cmd, "say where to: -to ADDRESS of the servers, and -out FILE for the record")
			}
			loc := connect.NewLocation(c, cli.DirArg(args), "operator move") // The folder may name its servers already.
			loc.Simulate = loc.HasOnlySimulation()
			node, err := connect.OpenNode(cmd.Context(), loc)
			if err != nil {
				return err
			}
			defer node.Close()
			return m.run(cmd.Context(), c, node)
		},
	}
	cmd.Flags().StringVar(&m.to, "to", "", "`ADDRESS` of the first server, to which commands in this folder then go")
	cmd.Flags().StringVar(&m.file, "out", "", "write the archive to `FILE`")
	cmd.Flags().BoolVar(&m.withKey, "with-key", false, "put the folder's secrets key into the archive too")
	return cmd
}

// move holds the flags of its command.
type move struct {
	to, file string
	withKey  bool
}

func (m *move) run(ctx context.Context, c *cli.Context, node *cluster.Node) error {
	out, err := archive.Create(m.file)
	if err != nil {
		return err
	}
	defer out.Discard()
	finish := out.Commit
	next := advise.Command("server -config server.hcl -restore %s", m.file) + "\n" + adviseOnKey(node.State())
	if m.withKey {
		key, err := seal.Load(node.State().ClusterID)
		if err == nil {
			finish = func() error { return out.CommitWithKey(key) }
		} else if !errors.Is(err, seal.ErrNoKey) || secrets.InRecord(node.State()) {
			return fmt.Errorf("%w; nothing moved: copy the key from the machine that applied this folder", err)
		}
		first, _, _ := strings.Cut(m.to, ",")
		next = "copy it to the first server, and run " + advise.Command("server init -address %s -from %s",
			strings.TrimSuffix(strings.TrimPrefix(first, "https://"), "/"), filepath.Base(m.file)) +
			" there.\nThen delete it: whoever has it can read the fleet's secrets.\n"
	}
	info, err := node.Move(ctx, m.to, out, finish)
	if err != nil {
		return withdrawArchive(m.file, err)
	}
	_, err = fmt.Fprintf(c.Out, "Moved fleet %s, %s, to %s.\nNext: %s%s%s",
		info.Fleet, render.Count(info.Instances, "instance"), m.file, next, AdviseOnMove(node.State()),
		AdviseOnRestore(node.State()))
	return err
}
