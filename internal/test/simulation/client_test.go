package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/spec"
)

// clientStack is the stack that the API owns.
const clientStack = "clients"

// maxServers is how many servers the clients have at most.
const maxServers = 2

// clientView returns the fleet as an OpenStack or EC2 client sees it, or nil if nobody leads.
func (s *simulation) clientView() *cloud.View {
	m, c := s.pickController()
	if c == nil {
		return nil
	}
	s.requests++
	labels := rand.NewChaCha8([32]byte{byte(s.requests), byte(s.requests >> 8)})
	v, err := (&cloud.Cloud{Record: m.node, Controller: c, Random: labels}).View(
		auth.Caller{Kind: auth.Local, Role: state.Admin}, clientStack, fmt.Sprint("client-", s.requests))
	if err != nil {
		s.log("a client is refused: %v", err)
	}
	return v
}

// actAsClient sends a request about a random server. Many are refused, for the state that it is in.
func (s *simulation) actAsClient() {
	v := s.clientView()
	if v == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	servers := v.Servers()
	if len(servers) < maxServers {
		var volumes []cloud.Attachment
		if s.requests%2 == 0 {
			root := &cloud.NewVolume{GiB: 1, Image: v.IDOf("image.debian"), Pool: pick(s, pools).Label()}
			volumes = []cloud.Attachment{{New: root, Boot: true, DeleteOnTermination: true}}
		}
		_, err := v.Launch(ctx, cloud.Launch{
			Name: "server", Flavor: v.IDOf("flavor.small"), Image: v.IDOf("image.debian"),
			NICs: []spec.NIC{{Network: "network.lan"}}, Volumes: volumes,
			Extend: func(server *state.Put) ([]state.Put, error) {
				server.Block.Instance.Pool = pick(s, pools)
				return nil, nil
			},
		})
		s.log("a client launches a server: %v", err)
		return
	}
	server := pick(s, servers)
	what, err := s.changeServer(ctx, v, server)
	s.log("a client asks to %s %s: %v", what, server.Address, err)
}

// changeServer ends a server's special state, or else asks for anything.
func (s *simulation) changeServer(ctx context.Context, v *cloud.View, server *cloud.Server) (string, error) {
	id := server.ID
	switch n := s.random.IntN(10); {
	case server.Status() == "VERIFY_RESIZE" && n < 5:
		return "confirm", v.Confirm(ctx, id)
	case server.Status() == "VERIFY_RESIZE":
		return "revert", v.Revert(ctx, id)
	case server.Status() == "ERROR", n == 0:
		return "delete", v.Delete(ctx, id)
	case server.Power == spec.Shelved:
		return "unshelve", v.Unshelve(ctx, id, nil, "")
	case server.Power == spec.Rescued:
		return "unrescue", v.Change(ctx, id, cloud.Unrescue, nil)
	case server.Power == spec.Stopped:
		return "start", v.Change(ctx, id, cloud.Start, nil)
	case n == 1:
		return "resize", v.Resize(ctx, id, v.IDOf(otherFlavor[server.Want.Flavor]), nil)
	case n == 2:
		return "rebuild", v.Rebuild(ctx, id, cloud.Rebuild{Image: v.IDOf("image.debian")})
	case n == 3:
		return "rescue", v.Rescue(ctx, id, "")
	case n == 4:
		return "shelve", v.Change(ctx, id, cloud.Shelve, nil)
	case n == 5:
		return "stop", v.Change(ctx, id, cloud.Stop, nil)
	case n == 6:
		return "migrate", v.Migrate(ctx, id, cloud.Migration{Live: s.random.IntN(2) == 0})
	}
	return s.changeVolumesOf(ctx, v, id)
}

func (s *simulation) changeVolumesOf(ctx context.Context, v *cloud.View, server string) (string, error) {
	volumes := slices.DeleteFunc(v.Volumes(), func(vol *cloud.Volume) bool { return vol.Name == "" }) // Those boot.
	if len(volumes) == 0 {
		_, err := v.CreateVolume(ctx, cloud.NewVolume{Name: "volume", GiB: 1, Pool: "share"})
		return "make a volume for", err
	}
	if has := volumes[0].Server; has != nil {
		return "detach a volume from another or", v.DetachVolume(ctx, has.ID, volumes[0].ID)
	}
	if err := v.SetVolumeReadOnly(ctx, volumes[0].ID, s.requests%2 == 0); err != nil {
		return "set the read-only flag of a volume for", err
	}
	return "attach a volume to", v.AttachVolume(ctx, server, cloud.Attachment{Volume: volumes[0].ID})
}

// deleteServers deletes all servers of the clients, so that only the workload's guests must run in the end.
func (s *simulation) deleteServers() {
	if s.workload.storage == nil {
		return
	}
	if v := s.clientView(); v != nil {
		for _, server := range v.Servers() {
			s.log("a client deletes %s: %v", server.Address, v.Delete(context.Background(), server.ID))
		}
	}
}
