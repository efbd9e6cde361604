<domain type="qemu">
  <name>np-small</name>
  <uuid>2f8e7c3a-9d54-4c0e-8a31-7d3c5b1f0a11</uuid>
  <metadata><np:stamp xmlns:np="https://novaplan.dev/xmlns/domain/1" generation="0"/></metadata>
  <memory unit="MiB">64</memory>
  <vcpu placement="static">1</vcpu>
  <os>
    <type>hvm</type>
  </os>
  <features>
    <acpi></acpi>
    <apic></apic>
  </features>
  <cpu mode="maximum"></cpu>
  <clock offset="utc">
    <timer name="rtc" tickpolicy="catchup"></timer>
    <timer name="pit" tickpolicy="delay"></timer>
    <timer name="hpet" present="no"></timer>
  </clock>
  <on_poweroff>destroy</on_poweroff>
  <on_reboot>restart</on_reboot>
  <on_crash>destroy</on_crash>
  <devices>
    <interface type="bridge">
      <mac address="52:54:00:00:00:01"></mac>
      <source bridge="ovs0"></source>
      <vlan>
        <tag id="100"></tag>
      </vlan>
      <virtualport type="openvswitch"></virtualport>
      <model type="virtio"></model>
      <mtu size="9000"></mtu>
    </interface>
    <interface type="direct" trustGuestRxFilters="yes">
      <mac address="52:54:00:00:00:02"></mac>
      <source dev="eno1" mode="bridge"></source>
      <model type="virtio"></model>
    </interface>
    <interface type="direct">
      <mac address="52:54:00:00:00:03"></mac>
      <source dev="eno2" mode="passthrough"></source>
      <vlan>
        <tag id="7"></tag>
      </vlan>
      <model type="virtio"></model>
    </interface>
    <interface type="bridge">
      <mac address="52:54:00:00:00:04"></mac>
      <source bridge="br0"></source>
      <vlan>
        <tag id="8"></tag>
      </vlan>
      <model type="virtio"></model>
    </interface>
    <serial type="pty">
      <log file="/var/log/libvirt/qemu/np-small-serial0.log" append="on"></log>
      <target port="0"></target>
    </serial>
    <console type="pty">
      <target type="serial" port="0"></target>
    </console>
    <channel type="unix">
      <target type="virtio" name="org.qemu.guest_agent.0"></target>
    </channel>
    <input type="tablet" bus="usb"></input>
    <graphics type="vnc" autoport="yes">
      <listen type="address" address="127.0.0.1"></listen>
    </graphics>
    <video>
      <model type="vga"></model>
    </video>
    <memballoon model="virtio">
      <stats period="10"></stats>
    </memballoon>
    <rng model="virtio">
      <backend model="random">/dev/urandom</backend>
    </rng>
    <controller type="usb" model="qemu-xhci"></controller>
    <panic model="isa"></panic>
  </devices>
</domain>
