package operator

import (
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/archive"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newSnapshotSave(c *cli.Context) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "save FILE",
		Short: "Save the record to an archive",
		Long: `Save writes the whole record to one file with checksums. The secrets in it are sealed, so keep a copy of
the secrets key too, in another place.`,
		Example: "  novaplan operator snapshot save fleet.snapshot",
		Args:    cli.OneArg("the file to write"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return connect.WithMembers(cmd.Context(), c, func(s *connect.Session) error {
				create := archive.Create
				if force {
					create = archive.Replace
				}
				file, err := create(args[0])
				if err != nil {
					return err
				}
				defer file.Discard()
				if err := s.SaveSnapshot(cmd.Context(), file); err != nil {
					return err
				}
				if err := file.Commit(); err != nil {
					return err
				}
				info := file.Info
				_, err = fmt.Fprintf(c.Out, "Saved %s: fleet %s, revision %d, %s, index %d.\n",
					args[0], info.Fleet, info.Revision, render.Count(info.Instances, "instance"), info.Index)
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "replace a file that exists")
	return cmd
}

func newSnapshotRestore(c *cli.Context) *cobra.Command {
	var approve bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Replace the record with that of an archive",
		Long: `Restore replaces the record on all servers. What was applied since the archive was saved is forgotten,
but not undone: newer guests keep running. Run novaplan takeover afterwards, which records them again. Nothing is
repaired in a stack until its current spec is applied. To begin new servers with an archive, use novaplan server init
-from instead.`,
		Example: "  novaplan operator snapshot restore fleet.snapshot",
		Args:    cli.OneArg("the file to read"),
		RunE: func(cmd *cobra.Command, args []string) error {
			archive, err := os.ReadFile(args[0])
			if err != nil {
				return err
			}
			info, record, err := cluster.ReadArchive(strings.NewReader(string(archive)))
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			return connect.WithServerOrSocket(cmd.Context(), c, func(s *connect.Session) error {
				if !approve {
					if err := c.Confirm(cmd.Context(), "Replace the record of fleet %s by that of %s, saved %s?",
						s.Peer.Fleet, info.Fleet, info.Created.Format(time.DateTime)); err != nil {
						return err
					}
				}
				if err := s.RestoreSnapshot(cmd.Context(), archive); err != nil {
					return err
				}
				_, err := fmt.Fprintf(c.Out,
					"Restored: fleet %s, revision %d, %s. `novaplan plan` shows what differs.\n%s",
					info.Fleet, info.Revision, render.Count(info.Instances, "instance"),
					adviseOnReplacedRecord(record))
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&approve, "auto-approve", false, "restore without asking")
	return cmd
}

func newSnapshotInspect(c *cli.Context) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "inspect FILE",
		Short:   "Check an archive, and say what is in it",
		Example: "  novaplan operator snapshot inspect fleet.snapshot",
		Args:    cli.OneArg("the file to read"),
		RunE: func(_ *cobra.Command, args []string) error {
			file, err := os.Open(args[0])
			if err != nil {
				return err
			}
			defer file.Close()
			info, err := cluster.InspectArchive(file)
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			if asJSON {
				return render.WriteJSON(c.Out, info)
			}
			return showSnapshot(c.Out, info)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func showSnapshot(out io.Writer, info cluster.ArchiveInfo) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	line := func(label string, value any) { fmt.Fprintf(w, "%s\t%v\n", label, value) }
	line("fleet", info.Fleet)
	line("cluster", info.ClusterID)
	line("mode", info.Mode)
	line("saved", info.Created.Format(time.DateTime)+" UTC")
	if info.By != "" {
		line("by", info.By)
	}
	if info.Moved {
		line("moved", "yes: the record goes on in this archive")
	}
	line("revision", info.Revision)
	line("hosts", info.Hosts)
	line("instances", info.Instances)
	line("operations", info.Operations)
	line("index, term", fmt.Sprintf("%d, %d", info.Index, info.Term))
	line("level", info.Level)
	line("sha256", info.SHA256)
	return w.Flush()
}
