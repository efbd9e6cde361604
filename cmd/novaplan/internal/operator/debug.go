package operator

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
)

// debugHistory is how many lines of the history go into a bundle.
const debugHistory = 1000

func newDebug(c *cli.Context) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "debug",
		Short: "Collect a diagnostic bundle, without secrets",
		Long: `Debug writes one file for a bug report. It has the members, status, operations, history, settings and
metrics, and on a server's own machine also its goroutines and memory. It works without a leader. The file has no
secrets, but it has the names and addresses of hosts and instances.`,
		Example: "  novaplan operator debug -out debug.tar.gz",
		Args:    cli.MaxArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return connect.WithServerOrSocket(cmd.Context(), c, func(s *connect.Session) error {
				path := file
				if path == "" {
					path = "novaplan-debug-" + time.Now().UTC().Format("20060102-150405") + ".tar.gz"
				}
				missing, err := writeBundle(cmd.Context(), s, c.Build, path)
				if err != nil {
					return err
				}
				for _, m := range missing {
					c.Notef("Not in it: %s", m)
				}
				_, err = fmt.Fprintf(c.Out,
					"Wrote %s. Look through it before you send it: it names your hosts and instances.\n", path)
				return err
			})
		},
	}
	cmd.Flags().StringVar(&file, "out", "", "write the bundle to `FILE` (default novaplan-debug-TIME.tar.gz)")
	return cmd
}

// writeBundle writes a debug bundle to path, and returns the parts that could not be fetched.
func writeBundle(ctx context.Context, s *connect.Session, build cli.Build, path string) (missing []string, err error) {
	out, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	packed := gzip.NewWriter(out)
	archive := tar.NewWriter(packed)
	member := s.Client
	parts := bundleParts(build)
	if s.Peer.HostStack != "" {
		parts = append(parts, jsonPart("stacks.json", (*client.Client).Stacks))
	}
	for _, part := range parts {
		data, failed := part.read(ctx, member)
		// A bundle matters most now. Later parts skip the wait for a leader too.
		if connect.IsNoLeader(failed) {
			member = s.Stale()
			data, failed = part.read(ctx, member)
		}
		if failed != nil {
			missing = append(missing, part.name+": "+failed.Error())
			continue
		}
		if err := addPart(archive, part.name, data); err != nil {
			return missing, err
		}
	}
	var notes bytes.Buffer
	for _, m := range missing {
		fmt.Fprintln(&notes, m)
	}
	return missing, errors.Join(addPart(archive, "missing.txt", notes.Bytes()), archive.Close(), packed.Close())
}

func addPart(archive *tar.Writer, name string, data []byte) error {
	if err := archive.WriteHeader(&tar.Header{Name: "novaplan-debug/" + name, Mode: 0o600, Size: int64(len(data)),
		ModTime: time.Now()}); err != nil {
		return err
	}
	_, err := archive.Write(data)
	return err
}

// bundlePart is a file of the bundle.
type bundlePart struct {
	name string
	read func(context.Context, *client.Client) ([]byte, error)
}

// jsonPart is a part fetched through a typed API call, so that only fields of package wire can enter the bundle.
func jsonPart[T any](name string, call func(*client.Client, context.Context) (T, error)) bundlePart {
	return bundlePart{name, func(ctx context.Context, member *client.Client) ([]byte, error) {
		v, err := call(member, ctx)
		if err != nil {
			return nil, err
		}
		return json.MarshalIndent(v, "", "  ")
	}}
}

// textPart is a part fetched as plain text.
func textPart(name, path string) bundlePart {
	return bundlePart{name, func(ctx context.Context, member *client.Client) ([]byte, error) {
		var b bytes.Buffer
		err := member.Text(ctx, path, &b)
		return b.Bytes(), err
	}}
}

// profilePart is a profile of the server's process. Only the local socket has its route.
func profilePart(name, profile string) bundlePart {
	return bundlePart{name, func(ctx context.Context, member *client.Client) ([]byte, error) {
		data, err := textPart(name, "/debug/pprof/"+profile+"?debug=1").read(ctx, member)
		if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeOldMember {
			return nil, errors.New("a server gives profiles only on its own machine; " +
				"run this there as root, with the file sock in its data_dir as -addr")
		}
		return data, err
	}}
}

func bundleParts(build cli.Build) []bundlePart {
	return []bundlePart{
		{"version.txt", func(context.Context, *client.Client) ([]byte, error) {
			return fmt.Appendf(nil, "client %s %s\n", build.Version, build.Commit), nil
		}},
		jsonPart("identity.json", (*client.Client).Identity),
		jsonPart("members.json", (*client.Client).Members),
		jsonPart("status.json", func(member *client.Client, ctx context.Context) (*wire.Status, error) {
			return member.Status(ctx, wire.StatusRequest{})
		}),
		jsonPart("operations.json", (*client.Client).Operations),
		jsonPart("history.json", func(member *client.Client, ctx context.Context) (*wire.History, error) {
			return member.History(ctx, debugHistory)
		}),
		jsonPart("revisions.json", (*client.Client).Revisions),
		jsonPart("pending.json", (*client.Client).PendingPlans),
		jsonPart("settings.json", (*client.Client).Settings),
		textPart("metrics.txt", "/metrics"),
		textPart("ready.txt", "/readyz"),
		profilePart("goroutines.txt", "goroutine"),
		profilePart("heap.txt", "heap"),
	}
}
