package volume

import (
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// NovaProxies returns the routes of Nova's os-volumes and os-snapshots. They show Cinder's objects under older names.
func NovaProxies() map[string]rest.Handler {
	all := map[string]rest.Handler{
		"DELETE /v2.1/os-volumes/{id}": deleteVolume, "DELETE /v2.1/os-snapshots/{id}": deleteSnapshot,
	}
	volumes.addProxy(all, volumeForNova, func(r *rest.Request) (*cloud.Volume, error) {
		var body struct {
			Volume newVolume `json:"volume"`
		}
		if err := r.Decode(&body); err != nil {
			return nil, err
		}
		return body.Volume.create(r)
	})
	snapshots.addProxy(all, snapshotForNova, takeSnapshot)
	return all
}

func (k resource[T]) addProxy(
	routes map[string]rest.Handler, translate func(rest.Object) rest.Object, create func(*rest.Request) (T, error),
) {
	replyWith := func(get func(*rest.Request) (T, error)) rest.Handler {
		return func(r *rest.Request) error {
			one, err := get(r)
			if err != nil {
				return err
			}
			return r.OK(rest.Object{k.name: translate(k.show(r, one))})
		}
	}
	list := func(r *rest.Request) error {
		r.ZeroIsLimit = false // unlike Nova's own lists
		all, err := fromOffset(r, k.own(r.View))
		if err == nil {
			all, _, err = rest.Page(r, all, k.fields["id"])
		}
		if err != nil {
			return err
		}
		show := func(one T) rest.Object { return translate(k.show(r, one)) }
		return r.OK(rest.Object{k.name + "s": rest.Map(all, show)})
	}
	path := " /v2.1/os-" + k.name + "s"
	routes["GET"+path], routes["GET"+path+"/detail"], routes["POST"+path] = list, list, replyWith(create)
	routes["GET"+path+"/{id}"] = replyWith(func(r *rest.Request) (T, error) { return k.find(r.View, r.PathValue("id")) })
}

func commonForNova(o rest.Object) rest.Object {
	return rest.Object{
		"id": o["id"], "status": o["status"], "size": o["size"], "createdAt": o["created_at"],
		"displayName": o["name"], "displayDescription": o["description"],
	}
}

func snapshotForNova(o rest.Object) rest.Object {
	out := commonForNova(o)
	out["volumeId"] = o["volume_id"]
	return out
}

func volumeForNova(o rest.Object) rest.Object {
	out, attachment := commonForNova(o), rest.Object{} // Nova lists an empty one if there is none.
	for _, a := range o["attachments"].([]rest.Object) {
		attachment = rest.Object{"id": a["id"], "volumeId": a["id"], "serverId": a["server_id"], "device": a["device"]}
	}
	out["availabilityZone"], out["volumeType"] = o["availability_zone"], o["volume_type"]
	out["snapshotId"], out["metadata"], out["attachments"] = o["snapshot_id"], o["metadata"], []rest.Object{attachment}
	return out
}
