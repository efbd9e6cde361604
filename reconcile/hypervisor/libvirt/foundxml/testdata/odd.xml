<?xml version="1.0" encoding="UTF-8"?>
<!-- before the root: <disk> -->
<domain type='kvm' xmlns:q='http://libvirt.org/schemas/domain/qemu/1.0'>
  <name>odd</name>
  <uuid>0b0b0b0b-0000-4000-8000-000000000001</uuid>
  <title>a &amp; b<!-- within text -->c <![CDATA[<d> & é]]>&#10;e</title>
  <metadata>
    <notes xmlns='urn:notes' xml:lang="de">before<?tool keep?><seclabel type='dynamic' model='selinux'/>after
      <plain xmlns=''><![CDATA[</metadata>]]></plain><cookies>baked</cookies><metadata/><xml:reserved/>
    </notes>
    <np:stamp xmlns:np='urn:another' np:a = 'x>y' a="'"><np:in xmlns:np='urn:inner'/><np:out/><un:bound/></np:stamp>
    <q:shadow xmlns:q='urn:shadow'/>
    <stamp xmlns='https://novaplan.dev/xmlns/domain/1' generation='1'></stamp>
  </metadata>
  <memory unit='KiB'>1048576</memory>
  <vcpu current='1'>2</vcpu>
  <devices>
    <disk type='file' device='disk'>
      <driver name='qemu' type='qcow2'/>
      <source file='/p/a&amp;b' index='2'><seclabel model='selinux' labelskip='yes'/></source>
      <backingStore type='file'><source file='/p/base'/><backingStore/></backingStore>
      <target dev='vda'/>
    </disk>
    <disk type='network' device='disk'>
      <source protocol='https' name='x'><cookies><cookie name='login'>secret</cookie></cookies></source>
      <target dev='vdb'/>
    </disk>
    <interface type='direct' trustGuestRxFilters='yes'>
      <mac address='52:54:00:AA:00:01'/><!-- uplink --><source dev='eth0' mode='bridge'/><future a='1' />
    </interface>
    <graphics type='spice' passwd='secret' listen='0.0.0.0' keymap='a&apos;b'>
      <listen type='address' address='0.0.0.0'/><image compression='off'/>
    </graphics>
    <future><part/></future >
  </devices>
  <seclabel type='dynamic' model='selinux'><label>x</label></seclabel>
  <q:commandline><q:arg value='-hdb'/><q:arg value='/p/hidden'/><q:env name='A' value='/b'/></q:commandline>
</domain>
<!-- after the root -->
