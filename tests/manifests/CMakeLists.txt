find_package(rapidcheck REQUIRED)
cierzo_test(manifests_test . DEPENDS manifests LINKS rapidcheck)
