// A container whose copies share their elements, so that a snapshot for another thread costs
// nothing. It reads like a constant `Container`. Pure.
#pragma once
#include <cstddef>
#include <map>
#include <memory>
#include <utility>
#include <vector>

namespace cierzo {

template <class Container>
class SharedContainer {
 public:
  SharedContainer(Container elements = {})  // NOLINT(google-explicit-constructor)
      : elements_(std::make_shared<const Container>(std::move(elements))) {}
  // A move is a copy, so that no object is left without elements.
  SharedContainer(const SharedContainer&) = default;
  SharedContainer& operator=(const SharedContainer&) = default;

  operator const Container&() const { return *elements_; }  // NOLINT(google-explicit-constructor)
  [[nodiscard]] auto begin() const { return elements_->begin(); }
  [[nodiscard]] auto end() const { return elements_->end(); }
  [[nodiscard]] std::size_t size() const { return elements_->size(); }
  [[nodiscard]] bool empty() const { return elements_->empty(); }
  bool operator==(const SharedContainer& other) const { return *elements_ == *other.elements_; }

  // Gives this object its own copy of the elements. Change them before the object is copied again.
  [[nodiscard]] Container& edit() {
    auto own = std::make_shared<Container>(*elements_);
    elements_ = own;
    return *own;
  }

 protected:
  std::shared_ptr<const Container> elements_;
};

template <class T>
struct SharedVector : SharedContainer<std::vector<T>> {
  using SharedContainer<std::vector<T>>::SharedContainer;
  [[nodiscard]] const T& operator[](std::size_t i) const { return (*this->elements_)[i]; }
  [[nodiscard]] const T& at(std::size_t i) const { return this->elements_->at(i); }
  [[nodiscard]] const T& front() const { return this->elements_->front(); }
  [[nodiscard]] const T& back() const { return this->elements_->back(); }
  [[nodiscard]] const T* data() const { return this->elements_->data(); }
};

template <class Key, class T>
struct SharedMap : SharedContainer<std::map<Key, T>> {
  using key_type = Key;
  using SharedContainer<std::map<Key, T>>::SharedContainer;
  [[nodiscard]] auto find(const Key& key) const { return this->elements_->find(key); }
  [[nodiscard]] bool contains(const Key& key) const { return this->elements_->contains(key); }
  [[nodiscard]] const T& at(const Key& key) const { return this->elements_->at(key); }
};

}  // namespace cierzo
