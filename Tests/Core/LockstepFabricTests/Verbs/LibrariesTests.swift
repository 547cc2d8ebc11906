import CLockstep
import Glibc
import Testing

/// The libraries that this program was built with. `scripts/setup` installs their headers.
@Suite("System libraries")
struct LibrariesTests {
    @Test("The build supports verbs, the RDMA connection manager and NUMA")
    func headers() {
        #expect(lockstep_verbs_load() != -ENOTSUP, "install libibverbs-dev and build from nothing")
        #expect(lockstep_rdmacm_load() != -ENOTSUP, "install librdmacm-dev and build from nothing")
        #expect(lockstep_numa_load() != -ENOTSUP, "install libnuma-dev and build from nothing")
    }

    @Test("The installed libraries have every required symbol")
    func symbols() {
        for result in [lockstep_verbs_load(), lockstep_rdmacm_load(), lockstep_numa_load()] {
            #expect(result != -ENOSYS)
        }
    }

    @Test("An RDMA route lookup without a device fails")
    func route() {
        var route = lockstep_rdmacm_route()
        route.is_ethernet = 1
        #expect(lockstep_rdmacm_find(&route, 10) < 0)
    }
}
