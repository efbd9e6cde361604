package ec2

import (
	"fmt"
	"testing"

	sdk "github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

// awaitVolumes waits until the volumes that pass the filters are so many.
func (a *account) awaitVolumes(n int, filters []types.Filter) {
	a.t.Helper()
	cloudtest.Eventually(a.t, func() error {
		if got := len(must(a.t, a.DescribeVolumes, &sdk.DescribeVolumesInput{Filters: filters}).Volumes); got != n {
			return fmt.Errorf("%d volumes, want %d", got, n)
		}
		return nil
	})
}

func TestVolumes(t *testing.T) {
	a := newAccount(t, "volumes")
	in := a.launch(1)
	in.BlockDeviceMappings = []types.BlockDeviceMapping{
		{DeviceName: new("/dev/sdb"), Ebs: &types.EbsBlockDevice{VolumeSize: new(int32(3))}},
	}
	ids := a.run(in)
	create := &sdk.CreateVolumeInput{
		AvailabilityZone: new("east"), Size: new(int32(2)), VolumeType: "gp3", ClientToken: new("once"),
		TagSpecifications: tagsFor("volume", "Name", "data", "a", "b"),
	}
	id := must(t, a.CreateVolume, create).VolumeId
	equal(t, "the same token", *must(t, a.CreateVolume, create).VolumeId, *id)
	a.awaitVolumes(1, filter("status", "available"))
	must(t, a.CreateTags, &sdk.CreateTagsInput{Resources: []string{*id}, Tags: tags("Name", "logs")})
	attach := func(device string) *sdk.AttachVolumeInput {
		return &sdk.AttachVolumeInput{VolumeId: id, InstanceId: &ids[0], Device: &device}
	}
	refused(t, "InvalidParameterValue: in use", a.AttachVolume, attach("/dev/sdb"))
	equal(t, "attach", must(t, a.AttachVolume, attach("/dev/sdf")).State, "attaching")
	a.awaitVolumes(2, filter("attachment.status", "attached"))
	got := must(t, a.DescribeVolumes, &sdk.DescribeVolumesInput{VolumeIds: []string{*id}}).Volumes[0]
	equal(t, "the volume", fmt.Sprintln(*got.Size, got.State, got.VolumeType, *got.AvailabilityZone, textOf(got.Tags),
		*got.Attachments[0].InstanceId), fmt.Sprintln("2 in-use gp3 east Name=logs a=b", ids[0]))
	device := a.instance(ids[0]).BlockDeviceMappings[1]
	equal(t, "the device", *device.DeviceName+" "+*device.Ebs.VolumeId, "/dev/sdf "+*id)
	refused(t, "VolumeInUse", a.AttachVolume, attach("/dev/sdg"))
	refused(t, "VolumeInUse", a.DeleteVolume, &sdk.DeleteVolumeInput{VolumeId: id})
	refused(t, "InvalidAttachment.NotFound", a.DetachVolume,
		&sdk.DetachVolumeInput{VolumeId: id, Device: new("/dev/sdb")})
	stranger := accountOf(t, a.user.Cluster.NewAdmin(t, "ops"))
	refused(t, "InvalidVolume.NotFound", stranger.DetachVolume, &sdk.DetachVolumeInput{VolumeId: id})
	must(t, a.DetachVolume, &sdk.DetachVolumeInput{VolumeId: id})
	a.awaitVolumes(1, filter("status", "available"))
	refused(t, "IncorrectState", a.DetachVolume, &sdk.DetachVolumeInput{VolumeId: id})
	must(t, a.DeleteVolume, &sdk.DeleteVolumeInput{VolumeId: id})
	must(t, a.TerminateInstances, &sdk.TerminateInstancesInput{InstanceIds: ids})
	a.awaitVolumes(0, nil)
	refused(t, "InvalidZone.NotFound", a.CreateVolume,
		&sdk.CreateVolumeInput{AvailabilityZone: new("x"), Size: create.Size})
}

func TestRootVolumesAndSnapshots(t *testing.T) {
	a := newAccount(t, "snapshots")
	in := a.launch(1)
	in.BlockDeviceMappings = []types.BlockDeviceMapping{{
		DeviceName: new("/dev/vda"),
		Ebs:        &types.EbsBlockDevice{VolumeSize: new(int32(8)), DeleteOnTermination: new(false)},
	}}
	ids := a.run(in)
	got := a.instance(ids[0])
	root := got.BlockDeviceMappings[0].Ebs.VolumeId
	equal(t, "the instance", *got.ImageId+*got.BlockDeviceMappings[0].DeviceName, *in.ImageId+*got.RootDeviceName)
	a.awaitVolumes(1, filter("attachment.status", "attached"))
	refused(t, "IncorrectState", a.DetachVolume, &sdk.DetachVolumeInput{VolumeId: root})
	id := must(t, a.CreateSnapshot, &sdk.CreateSnapshotInput{
		VolumeId: root, Description: new("before"), TagSpecifications: tagsFor("snapshot", "Name", "one"),
	}).SnapshotId
	must(t, a.TerminateInstances, &sdk.TerminateInstancesInput{InstanceIds: ids})
	must(t, a.CreateTags, &sdk.CreateTagsInput{Resources: []string{*id}, Tags: tags("a", "b")})
	describe := &sdk.DescribeSnapshotsInput{SnapshotIds: []string{*id}, OwnerIds: []string{"self"}}
	cloudtest.Eventually(t, func() error {
		s := must(t, a.DescribeSnapshots, describe).Snapshots[0]
		got := fmt.Sprintln(s.State, *s.VolumeSize, *s.Description, textOf(s.Tags), *s.VolumeId)
		if got != fmt.Sprintln("completed 8 before Name=one a=b", *root) {
			return fmt.Errorf("the snapshot is %s", got)
		}
		return nil
	})
	a.awaitVolumes(1, filter("status", "available"))
	must(t, a.DeleteVolume, &sdk.DeleteVolumeInput{VolumeId: root})

	create := &sdk.CreateVolumeInput{AvailabilityZone: new("east"), SnapshotId: id}
	stranger := accountOf(t, a.user.Cluster.NewAdmin(t, "ops"))
	refused(t, "InvalidSnapshot.NotFound", stranger.CreateVolume, create)
	equal(t, "the copy's size", *must(t, a.CreateVolume, create).Size, 8)
	in = a.launch(2)
	in.BlockDeviceMappings = []types.BlockDeviceMapping{
		{DeviceName: new("/dev/sdf"), Ebs: &types.EbsBlockDevice{SnapshotId: id}},
	}
	ids = a.run(in)
	a.awaitVolumes(3, filter("snapshot-id", *id))
	must(t, a.DeleteSnapshot, &sdk.DeleteSnapshotInput{SnapshotId: id})
	refused(t, "InvalidSnapshot.NotFound", a.DescribeSnapshots, describe)
	must(t, a.TerminateInstances, &sdk.TerminateInstancesInput{InstanceIds: ids})
	a.awaitVolumes(1, nil)
}

func TestSecurityGroups(t *testing.T) {
	a := newAccount(t, "groups")
	create := &sdk.CreateSecurityGroupInput{
		GroupName: new("web"), Description: new("front"), TagSpecifications: tagsFor("security-group", "a", "b"),
	}
	id := must(t, a.CreateSecurityGroup, create).GroupId
	refused(t, "InvalidGroup.Duplicate", a.CreateSecurityGroup, create)
	ssh := []types.IpPermission{{
		IpProtocol: new("6"), FromPort: new(int32(22)), ToPort: new(int32(22)),
		IpRanges:   []types.IpRange{{CidrIp: new("10.1.2.3/8"), Description: new("office")}},
		Ipv6Ranges: []types.Ipv6Range{{CidrIpv6: new("::/0")}},
	}}
	allow := &sdk.AuthorizeSecurityGroupIngressInput{GroupId: id, IpPermissions: ssh}
	must(t, a.AuthorizeSecurityGroupIngress, allow)
	refused(t, "InvalidPermission.Duplicate", a.AuthorizeSecurityGroupIngress, allow)
	refused(t, "InvalidParameterValue", a.AuthorizeSecurityGroupIngress, &sdk.AuthorizeSecurityGroupIngressInput{
		GroupName: new("web"), IpProtocol: new("icmp"), FromPort: new(int32(300)), CidrIp: new("0.0.0.0/0"),
	})
	describe := func() types.SecurityGroup {
		return must(t, a.DescribeSecurityGroups,
			&sdk.DescribeSecurityGroupsInput{GroupNames: []string{"web"}}).SecurityGroups[0]
	}
	g := describe()
	rule := g.IpPermissions[0]
	equal(t, "the group", fmt.Sprintln(textOf(g.Tags), *rule.IpProtocol, *rule.ToPort, *rule.IpRanges[0].CidrIp,
		*rule.IpRanges[0].Description, *rule.Ipv6Ranges[0].CidrIpv6), "a=b tcp 22 10.0.0.0/8 office ::/0\n")
	in := a.launch(1)
	in.SecurityGroupIds = []string{*id}
	instance := a.run(in)[0]
	equal(t, "in Nova", a.nova("security_groups", 0, "name"), "web")
	must(t, a.RevokeSecurityGroupEgress, &sdk.RevokeSecurityGroupEgressInput{GroupId: id,
		IpPermissions: g.IpPermissionsEgress})
	forbid := &sdk.RevokeSecurityGroupIngressInput{GroupId: id, IpPermissions: ssh}
	must(t, a.RevokeSecurityGroupIngress, forbid)
	refused(t, "InvalidPermission.NotFound", a.RevokeSecurityGroupIngress, forbid)
	remote := must(t, a.CreateSecurityGroup,
		&sdk.CreateSecurityGroupInput{GroupName: new("remote"), Description: new("back")}).GroupId
	pairs := []types.UserIdGroupPair{{GroupId: remote}, {GroupName: new("default")}}
	allow.IpPermissions = []types.IpPermission{
		{IpProtocol: new("112"), UserIdGroupPairs: pairs},
		{IpProtocol: new("icmp"), FromPort: new(int32(8)), ToPort: new(int32(-1)), UserIdGroupPairs: pairs},
	}
	must(t, a.AuthorizeSecurityGroupIngress, allow)
	forbid.IpPermissions = describe().IpPermissions
	vrrp, ping := forbid.IpPermissions[0], forbid.IpPermissions[1]
	equal(t, "rules with groups", fmt.Sprintln(*vrrp.IpProtocol, len(vrrp.UserIdGroupPairs), len(vrrp.IpRanges),
		*ping.FromPort, *ping.ToPort, *ping.UserIdGroupPairs[0].GroupId), "112 2 0 8 -1 "+*remote+"\n")
	refused(t, "DependencyViolation", a.DeleteSecurityGroup, &sdk.DeleteSecurityGroupInput{GroupId: remote})
	must(t, a.RevokeSecurityGroupIngress, forbid)
	g = describe()
	equal(t, "rules", len(g.IpPermissions)+len(g.IpPermissionsEgress), 0)
	refused(t, "DependencyViolation", a.DeleteSecurityGroup, &sdk.DeleteSecurityGroupInput{GroupId: id})
	standard := must(t, a.DescribeSecurityGroups,
		&sdk.DescribeSecurityGroupsInput{Filters: filter("group-name", "default")}).SecurityGroups[0].GroupId
	must(t, a.ModifyInstanceAttribute, &sdk.ModifyInstanceAttributeInput{InstanceId: &instance,
		Groups: []string{*standard}})
	equal(t, "the instance's group", *a.instance(instance).SecurityGroups[0].GroupId, *standard)
	must(t, a.DeleteSecurityGroup, &sdk.DeleteSecurityGroupInput{GroupId: id})
}
