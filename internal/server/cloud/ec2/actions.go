package ec2

import (
	"context"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// action is one of EC2's actions. Only those that begin with Describe are open to viewers.
type action struct {
	do    func(*request, context.Context) (fields, error)
	takes []string // see params.check
}

// The parameters that several actions take.
const (
	paged      = "Filter.N.Name Filter.N.Value.N MaxResults# NextToken "
	tagsOfNew  = "TagSpecification.N.ResourceType TagSpecification.N.Tag.N.Key TagSpecification.N.Tag.N.Value "
	tagsOfSome = "ResourceId.N Tag.N.Key Tag.N.Value"
	ofRules    = `GroupId GroupName IpProtocol FromPort ToPort CidrIp IpPermissions.N.IpProtocol
		IpPermissions.N.FromPort IpPermissions.N.ToPort IpPermissions.N.IpRanges.N.CidrIp
		IpPermissions.N.IpRanges.N.Description IpPermissions.N.Ipv6Ranges.N.CidrIpv6
		IpPermissions.N.Ipv6Ranges.N.Description IpPermissions.N.Groups.N.GroupId IpPermissions.N.Groups.N.GroupName
		IpPermissions.N.Groups.N.UserId IpPermissions.N.Groups.N.Description SourceSecurityGroupName
		SourceSecurityGroupOwnerId`
)

// ofRunInstances has many parameters with a single value, because Terraform spells out EC2's defaults.
const ofRunInstances = tagsOfNew + `ImageId InstanceType MinCount# MaxCount# ClientToken KeyName UserData
	Placement.AvailabilityZone SubnetId PrivateIpAddress SecurityGroupId.N SecurityGroup.N DisableApiTermination?
	NetworkInterface.N.DeviceIndex# NetworkInterface.N.SubnetId NetworkInterface.N.PrivateIpAddress
	NetworkInterface.N.SecurityGroupId.N NetworkInterface.N.AssociatePublicIpAddress=false
	NetworkInterface.N.DeleteOnTermination=true BlockDeviceMapping.N.DeviceName BlockDeviceMapping.N.Ebs.VolumeSize#
	BlockDeviceMapping.N.Ebs.DeleteOnTermination? BlockDeviceMapping.N.Ebs.Encrypted=false
	BlockDeviceMapping.N.Ebs.VolumeType Placement.Tenancy=default Monitoring.Enabled=false EbsOptimized=false
	DisableApiStop=false HibernationOptions.Configured=false EnclaveOptions.Enabled=false
	InstanceInitiatedShutdownBehavior=stop BlockDeviceMapping.N.Ebs.SnapshotId`

// below puts a space and a prefix before each of some parameters.
func below(prefix, names string) string {
	return " " + prefix + strings.Join(strings.Fields(names), " "+prefix)
}

// actions are by name.
type actions map[string]action

func allActions() actions {
	all := actions{}
	all.addInstances()
	all.addResources()
	return all
}

func (all actions) add(name string, do func(*request, context.Context) (fields, error), takes string) {
	all[name] = action{do, strings.Fields("Action Version DryRun? " + takes)}
}

func (all actions) addInstances() {
	add := all.add
	add("RunInstances", (*request).runInstances, ofRunInstances+below("MetadataOptions.", ofMetadata))
	add("ModifyInstanceMetadataOptions", (*request).modifyInstanceMetadataOptions, "InstanceId "+ofMetadata)
	add("DescribeInstances", (*request).describeInstances, paged+"InstanceId.N")
	add("DescribeInstanceStatus", (*request).describeInstanceStatus, paged+"InstanceId.N IncludeAllInstances?")
	add("DescribeInstanceAttribute", (*request).describeInstanceAttribute, "InstanceId Attribute")
	add("ModifyInstanceAttribute", (*request).modifyInstanceAttribute, `InstanceId Attribute Value InstanceType.Value
		DisableApiTermination.Value GroupId.N SourceDestCheck.Value DisableApiStop.Value EbsOptimized.Value
		InstanceInitiatedShutdownBehavior.Value UserData.Value`)
	add("StartInstances", (*request).startInstances, "InstanceId.N")
	add("StopInstances", (*request).stopInstances, "InstanceId.N Force? Hibernate=false SkipOsShutdown=false")
	add("RebootInstances", (*request).rebootInstances, "InstanceId.N")
	add("TerminateInstances", (*request).terminateInstances, "InstanceId.N Force? SkipOsShutdown=false")
	add("GetPasswordData", (*request).getPasswordData, "InstanceId")
	add("GetConsoleOutput", (*request).getConsoleOutput, "InstanceId Latest?")
}

func (all actions) addResources() {
	add := all.add
	add("DescribeImages", (*request).describeImages,
		paged+"ImageId.N Owner.N ExecutableBy.N IncludeDeprecated? IncludeDisabled?")
	add("CreateImage", (*request).createImage, tagsOfNew+"InstanceId Name Description NoReboot?")
	add("DeregisterImage", (*request).deregisterImage, "ImageId DeleteAssociatedSnapshots?")

	add("DescribeKeyPairs", (*request).describeKeyPairs, paged+"KeyName.N KeyPairId.N IncludePublicKey?")
	add("CreateKeyPair", (*request).createKeyPair, tagsOfNew+"KeyName KeyType KeyFormat=pem")
	add("ImportKeyPair", (*request).importKeyPair, tagsOfNew+"KeyName PublicKeyMaterial")
	add("DeleteKeyPair", (*request).deleteKeyPair, "KeyName KeyPairId")

	add("DescribeVolumes", (*request).describeVolumes, paged+"VolumeId.N")
	add("CreateVolume", (*request).createVolume,
		tagsOfNew+"Size# SnapshotId AvailabilityZone VolumeType ClientToken Encrypted=false MultiAttachEnabled=false")
	add("AttachVolume", (*request).attachVolume, "VolumeId InstanceId Device")
	add("DetachVolume", (*request).detachVolume, "VolumeId InstanceId Device Force?")
	add("ModifyVolume", (*request).modifyVolume, "VolumeId Size# VolumeType")
	add("DescribeVolumesModifications", (*request).describeVolumesModifications, paged+"VolumeId.N")
	add("DeleteVolume", (*request).deleteVolume, "VolumeId")
	add("CreateSnapshot", (*request).createSnapshot, tagsOfNew+"VolumeId Description")
	add("DescribeSnapshots", (*request).describeSnapshots, paged+"SnapshotId.N Owner.N RestorableBy.N")
	add("DeleteSnapshot", (*request).deleteSnapshot, "SnapshotId")

	add("DescribeSecurityGroups", (*request).describeSecurityGroups, paged+"GroupId.N GroupName.N")
	add("CreateSecurityGroup", (*request).createSecurityGroup, tagsOfNew+"GroupName GroupDescription VpcId")
	add("DeleteSecurityGroup", (*request).deleteSecurityGroup, "GroupId GroupName")
	add("AuthorizeSecurityGroupIngress", authorize(spec.Ingress), tagsOfNew+ofRules)
	add("AuthorizeSecurityGroupEgress", authorize(spec.Egress), tagsOfNew+ofRules)
	add("RevokeSecurityGroupIngress", revoke(spec.Ingress), ofRules+" SecurityGroupRuleId.N")
	add("RevokeSecurityGroupEgress", revoke(spec.Egress), ofRules+" SecurityGroupRuleId.N")
	add("DescribeSecurityGroupRules", (*request).describeSecurityGroupRules, paged+"SecurityGroupRuleId.N")
	add("ModifySecurityGroupRules", (*request).modifySecurityGroupRules, "GroupId SecurityGroupRule.N.SecurityGroupRuleId"+
		below("SecurityGroupRule.N.SecurityGroupRule.",
			"IpProtocol FromPort ToPort CidrIpv4 CidrIpv6 ReferencedGroupId Description"))

	add("CreateTags", (*request).createTags, tagsOfSome)
	add("DeleteTags", (*request).deleteTags, tagsOfSome)
	add("DescribeTags", (*request).describeTags, paged)

	add("DescribeSubnets", (*request).describeSubnets, paged+"SubnetId.N")
	add("DescribeVpcs", (*request).describeVpcs, paged+"VpcId.N")
	add("DescribeNetworkInterfaces", (*request).describeNetworkInterfaces, paged+"NetworkInterfaceId.N")
	add("DescribeAddresses", (*request).describeAddresses, paged+"AllocationId.N PublicIp.N")

	add("DescribeAvailabilityZones", (*request).describeAvailabilityZones,
		paged+"ZoneName.N ZoneId.N AllAvailabilityZones?")
	add("DescribeRegions", (*request).describeRegions, paged+"RegionName.N AllRegions?")
	add("DescribeInstanceTypes", (*request).describeInstanceTypes, paged+"InstanceType.N")
	add("DescribeAccountAttributes", (*request).describeAccountAttributes, "AttributeName.N")
}

// lacking says why actions with one of some words in their names don't exist here.
var lacking = []struct{ words, why string }{
	{"Address", "There are no elastic addresses: a guest is reached at its address on its network."},
	{"Vpc Subnet Gateway Route NetworkAcl DhcpOptions Vpn NetworkInterface",
		"Networks are written in a folder, as network blocks, and an instance gets its interfaces at launch."},
	{"Snapshot", "Snapshots of volumes can be created, described and deleted, but not copied or shared."},
	{"Spot Reserved Capacity Fleet LaunchTemplate Credit Host Iam Monitor PlacementGroup Metadata Screenshot",
		"novaplan has no such thing."},
	{"Instance Image Volume SecurityGroup", "The page on EC2 in novaplan's documentation lists the actions."},
}

func noSuchAction(name string) error {
	if name == "" {
		return fail("MissingAction", "The request must contain the parameter Action.")
	}
	for _, area := range lacking {
		for word := range strings.FieldsSeq(area.words) {
			if strings.Contains(name, word) {
				return fail("UnsupportedOperation", "The action %.80s is not supported. %s", name, area.why)
			}
		}
	}
	return fail("InvalidAction", "The action %.80s is not valid for this web service.", name)
}
