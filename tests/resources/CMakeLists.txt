find_package(rapidcheck REQUIRED)
cierzo_test(resources_test . backup domain_xml model reconciler schema storage
  DEPENDS desired monitor schema test_support LINKS rapidcheck)
if(NOT CIERZO_PURE_ONLY)
  cierzo_test(provider_test backup/extract backup/restic cloud os providers storage/import storage/local storage/rbd storage/replica
    storage/snapshot
    DEPENDS clouds fake_ceph libvirt schema
    ROOT CloudMetadata.* GuestDisk.* ConfinedCommand.HasOnly* BridgeProbeTest.* FirewallTest.* ReplicaSync.hashes_no_disk_*
      ImporterTest.the_programs_run_* ImporterTest.an_image_that_escapes_* ReplicaStoreTest.AServerCannotPut*
      Ruleset.IsAccepted* Ruleset.KeepsTheCounters* */Contract.an_incoming_disk_*)
  cierzo_test(guest_test guest DEPENDS libvirt ROOT Shells/* SshTest.*)
endif()
